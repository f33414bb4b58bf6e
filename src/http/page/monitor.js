// The live page of a node. It reads JSON from the daemon that serves it, and changes nothing there.
//
//   poll ─▶ seen ─▶ view functions make new elements ─▶ morph() copies to the page only what differs
//
// Names and keys are untrusted, so text enters the page only as text nodes and attributes, never as HTML.
// A value that the daemon does not send is unknown and is shown as "?".
"use strict";

const poll_ms = 2000;
const members_ms = 10_000;  // The full list of a large cluster is a large answer.
const history_ms = 60_000;
const timeout_ms = 5000;  // An answer that takes longer counts as none.
const cells = 64;  // Parts of the key space.

const seen = {
  monitor: null,
  answered_at: null,  // The time of the last answer, by the clock of the node if possible.
  failure: "",  // Why the last question had no answer; empty: it had one.
  lists_all: false,  // The user has asked for the list of all members.
  members: null,  // That list. The page of a member may need it, too.
  members_at: 0,
  filter: "",
  history: null,
};

const at = id => document.getElementById(id);

// ---- Values from JSON: of the expected type, or null ----

const number = value => typeof value === "number" && Number.isFinite(value) ? value : null;
const text = value => typeof value === "string" && value !== "" ? value : null;
const list = value => Array.isArray(value) ? value.filter(item => item !== null && typeof item === "object") : [];
const object = value => value !== null && typeof value === "object" && !Array.isArray(value) ? value : {};
const sum = (...values) => values.includes(null) ? null : values.reduce((a, b) => a + b, 0);

// ---- Texts ----

const grouped = new Intl.NumberFormat("en-US", {maximumFractionDigits: 0});
const count = value => number(value) === null ? "?" : grouped.format(value);
const plural = (value, one, many) => `${count(value)} ${value === 1 ? one : many}`;

function bytes(value) {
  if (number(value) === null) return "?";
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let unit = 0;
  while (value >= 1024 && unit < units.length - 1) {
    value /= 1024;
    ++unit;
  }
  return `${unit && value < 10 ? value.toFixed(1) : Math.round(value)} ${units[unit]}`;
}

// 212 ms, 1.8 s, 11 s, 4 min 2 s, 6 h 12 min, 3 d 4 h.
function age(ms) {
  if (number(ms) === null) return "?";
  ms = Math.max(0, ms);
  const two = (value, per, large, small) =>
    `${Math.floor(value / per)} ${large}${value % per ? ` ${value % per} ${small}` : ""}`;
  if (ms < 1000) return `${Math.round(ms)} ms`;
  if (ms < 9950) return `${(ms / 1000).toFixed(1).replace(".0", "")} s`;
  const seconds = Math.round(ms / 1000);
  if (seconds < 60) return `${seconds} s`;
  if (seconds < 3600) return two(seconds, 60, "min", "s");
  if (seconds < 86_400) return two(Math.floor(seconds / 60), 60, "h", "min");
  return two(Math.floor(seconds / 3600), 24, "d", "h");
}

const ago = ms => number(ms) === null ? "?" : `${age(ms)} ago`;

const two_digits = value => String(value).padStart(2, "0");

function clock(ms, with_seconds = true) {
  if (number(ms) === null) return "?";
  const time = new Date(ms);
  const parts = [time.getHours(), time.getMinutes(), ...with_seconds ? [time.getSeconds()] : []];
  return parts.map(two_digits).join(":");
}

const day = new Intl.DateTimeFormat("en-GB", {weekday: "short", day: "numeric", month: "short"});

// With the day, if that is not today.
function moment(ms, now, with_seconds = true) {
  if (number(ms) === null) return "?";
  const is_today = new Date(ms).toDateString() === new Date(now ?? Date.now()).toDateString();
  return `${is_today ? "" : `${day.format(ms)}, `}${clock(ms, with_seconds)}`;
}

function utc_offset(ms) {
  const minutes = -new Date(ms).getTimezoneOffset();
  if (minutes === 0) return "UTC";
  const [hours, rest] = [Math.floor(Math.abs(minutes) / 60), Math.abs(minutes) % 60];
  return `UTC${minutes < 0 ? "−" : "+"}${two_digits(hours)}:${two_digits(rest)}`;
}

// ---- Names, keys and commands ----

// Control characters, characters that change the direction of writing, invisible ones, and half characters.
const misleading = new RegExp("[\\u0000-\\u001f\\u007f-\\u009f\\u200b-\\u200f\\u2028-\\u202e\\u2060-\\u2069\\ufeff]" +
                              "|\\p{Surrogate}", "gu");
const hexadecimal = octets => Array.from(octets, octet => `\\x${octet.toString(16).padStart(2, "0")}`).join("");

// As the command line client prints it. Bash reads the result back as $'…'.
function escaped(words) {
  const short = {"\n": "\\n", "\r": "\\r", "\t": "\\t"};
  return words.replaceAll("\\", "\\\\")
    .replace(misleading, character => short[character] ?? hexadecimal(new TextEncoder().encode(character)));
}

const shown = value => escaped(text(value) ?? "?");
const quoted = escaped_text => `$'${escaped_text.replaceAll("'", "\\'")}'`;
const shell_word = words => /^[\w+.,:/@%=-]+$/.test(words) ? words : quoted(escaped(words));

const name_of = member => escaped(text(member.name) ?? text(member.id) ?? "?");

// A command with a name or a key, as one line for bash; null if the word cannot be typed there.
function command(words, word, database = "") {
  if (word === null || word.includes("\\x00")) return null;
  const is_option = /^(\$')?-/.test(word);
  return `starling ${database}${words} ${is_option ? "-- " : ""}${word}`;
}

const about_member = (words, member) => command(words, shell_word(text(member.name) ?? text(member.id) ?? ""));

function about_key(words, entry) {
  const database = /^db(\d+)$/.exec(text(entry.space) ?? "");
  let word = null;
  if (typeof entry.key === "string") {
    word = shell_word(entry.key);
  } else if (text(entry.key_b64)) {
    try {
      word = quoted(hexadecimal(Uint8Array.from(atob(entry.key_b64), octet => octet.charCodeAt(0))));
    } catch {
      return null;
    }
  }
  return command(words, word, database ? `--db ${database[1]} ` : "");
}

// Which element or increments of its key an entry is about; empty: the key itself.
function element_text(entry) {
  const name = typeof entry.element === "string" ? escaped(entry.element)
             : text(entry.element_b64) ? `base64:${escaped(entry.element_b64)}` : null;
  const word = new Map([["hash", "field "], ["list", "item "], ["stream", ""]]).get(entry.key_type) ?? "member ";
  const parts = [name !== null && word + name,
                 text(entry.share_of) && "increments", text(entry.ttl_of) && "TTL"].filter(Boolean);
  return parts.length === 0 ? "" : ` (${parts.join(", ")})`;
}

function key_text(entry) {
  const space = text(entry.space) ? `${escaped(entry.space)} ` : "";
  const element = element_text(entry);
  if (typeof entry.key === "string") return space + (entry.key === "" ? "(empty key)" : escaped(entry.key)) + element;
  return text(entry.key_b64) ? `${space}base64:${escaped(entry.key_b64)}${element}` : "?";
}

// ---- Elements ----

const svg_tags = new Set(["svg", "path", "rect", "title"]);

const is_absent = value => value === null || value === undefined || value === false;

function make(tag, attributes, ...children) {
  const element = svg_tags.has(tag) ? document.createElementNS("http://www.w3.org/2000/svg", tag)
                                    : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes ?? {})) {
    if (!is_absent(value)) element.setAttribute(name, value === true ? "" : value);
  }
  element.append(...children.flat(Infinity).filter(child => !is_absent(child)));
  return element;
}

// Makes `old` equal to `fresh` and keeps the nodes that stay, so that the focus, a selected text and the scroll
// position survive a refresh. Children with `data-key` are found again after a change of order.
function morph(old, fresh) {
  for (const {name} of [...old.attributes]) {
    if (!fresh.hasAttribute(name) && name !== "open") old.removeAttribute(name);
  }
  for (const {name, value} of fresh.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  morph_children(old, fresh);
}

function morph_children(old, fresh) {
  const key_of = node => node.dataset?.key;
  const by_key = new Map([...old.children].filter(key_of).map(child => [key_of(child), child]));
  let next = old.firstChild;
  for (const child of [...fresh.childNodes]) {
    const key = key_of(child);
    const same = key ? by_key.get(key) : next && !key_of(next) ? next : null;
    if (!same || same.nodeName !== child.nodeName) {
      old.insertBefore(child, next);
      continue;
    }
    by_key.delete(key);
    if (same === next) next = next.nextSibling;
    else old.insertBefore(same, next);
    if (same.nodeType !== Node.TEXT_NODE) morph(same, child);
    else if (same.data !== child.data) same.data = child.data;
  }
  while (next) {
    const gone = next;
    next = next.nextSibling;
    gone.remove();
  }
}

function show(id, ...children) {
  const place = at(id);
  const focused = document.activeElement;
  morph_children(place, make("div", null, ...children));
  if (focused !== document.activeElement && focused?.isConnected) focused.focus({preventScroll: true});
}

const code = line => make("code", {class: "command"}, line);

// Lines to type, each with its purpose: [command, purpose].
function commands(lines) {
  const known = lines.filter(([line]) => line);
  return known.length > 0 && make("ul", {class: "commands"}, known.map(([line, purpose]) =>
    make("li", null, code(line), navigator.clipboard && make("button", {"data-copy": line, type: "button"}, "Copy"),
         purpose && make("span", null, purpose))));
}

const link = member => text(member.id)
  ? make("a", {href: `#member=${encodeURIComponent(member.id)}`}, make("bdi", null, name_of(member)))
  : make("bdi", null, name_of(member));

// Rows of [name, value, remark].
const facts = rows => make("dl", null, rows.filter(Boolean).map(([name, value, remark]) =>
  make("div", null, make("dt", null, name), make("dd", null, value, remark && make("small", null, remark)))));

// Columns of [heading, class]; each cell repeats its heading for narrow screens. The explicit roles keep the meaning of
// a table whose rows are laid out as blocks there.
function table(caption, columns, rows, name = "") {
  const cell = (content, column) =>
    make("td", {role: "cell", class: columns[column][1], "data-label": columns[column][0]}, content);
  return make("table", {role: "table", class: name}, make("caption", {class: "unseen"}, caption),
    make("thead", {role: "rowgroup"}, make("tr", {role: "row"}, columns.map(([heading, kind]) =>
      make("th", {role: "columnheader", scope: "col", class: kind}, heading)))),
    make("tbody", {role: "rowgroup"}, rows.map(({key, kind, row}) =>
      make("tr", {role: "row", "data-key": key, class: kind}, row.map(cell)))));
}

// ---- The key space ----

// "part 3", "parts 3 and 17 to 19": the parts that differ.
function parts_text(values) {
  const runs = [];
  values.forEach((value, index) => {
    if (!(value > 0)) return;
    const last = runs.at(-1);
    if (last?.[1] === index) last[1] = index + 1;
    else runs.push([index + 1, index + 1]);
  });
  if (runs.length === 0) return "";
  const names = runs.slice(0, 8).map(([from, to]) => from === to ? `${from}` : `${from} to ${to}`);
  if (runs.length > names.length) names.push("others");
  const last = names.pop();
  const is_one = runs.length === 1 && runs[0][0] === runs[0][1];
  return `${is_one ? "part" : "parts"} ${names.length > 0 ? `${names.join(", ")} and ` : ""}${last}`;
}

function strip_text(values) {
  if (!Array.isArray(values)) return "not compared yet";
  const parts = parts_text(values);
  return parts ? `keys differ in ${parts} of ${values.length}` : "no part of the key space differs";
}

// Height and colour show how many keys differ in a part: each of the four steps is ten times more.
function strip(values) {
  const is_known = Array.isArray(values) && values.length > 0;
  const width = 10 * (is_known ? values.length : cells);
  const bars = is_known ? values.map((value, index) => {
    if (!(value > 0)) return null;
    const step = Math.min(4, 1 + Math.floor(Math.log10(value)));
    const height = 4 + 4 * step;
    return make("rect", {class: `step${step}`, x: 10 * index, y: 20 - height, width: 9, height},
                make("title", null,
                     `part ${index + 1} of ${values.length}: ${plural(value, "key differs", "keys differ")}`));
  }) : [];
  return make("svg", {class: is_known ? "strip" : "strip unknown", role: "img", "aria-label": strip_text(values),
                      viewBox: `0 0 ${width} 20`, preserveAspectRatio: "none"}, bars);
}

// ---- What needs attention ----

const bad = 3, warning = 2, notice = 1, remark = 0;
const level_names = ["good", "notice", "warning", "bad"];

// How many members there are besides this node; null: unknown.
function others_of(members) {
  const present = sum(number(members.alive), number(members.suspect), number(members.dead));
  const all = present ?? number(members.total);
  return all === null ? null : Math.max(0, all - 1);
}

const differs = member => member.verdict === "differs" || member.differs === true && member.verdict === undefined;

function keys_that_differ(member) {
  const keys = number(object(member.difference).keys);
  const invisible = number(object(member.difference).invisible);
  if (keys === 0 && invisible > 0) return `${plural(invisible, "key", "keys")}, invisible to clients`;
  return keys === null ? "an unknown number of keys" : plural(keys, "key", "keys");
}

function why_not_repaired(member) {
  if (member.frozen === true) return "It is frozen, so it will not be repaired until you run starling node thaw on it.";
  if (member.distant === true) return "It is not a neighbour of this node, so its own neighbours will repair it.";
  if (member.linked === false) return "There is no link to it, so nothing can be repaired.";
  return "";
}

// "for 12 s", "for 2 h 13 min, since 02:50".
const duration = (ms, now) =>
  `for ${age(ms)}${ms >= 60_000 && now !== null ? `, since ${moment(now - ms, now, false)}` : ""}`;

function differing(members, here, now) {
  const worst = list(members.worst);
  const found = worst.filter(differs);
  if (found.length === 0) return null;
  const [first] = found;
  const since = number(first.unequal_ms);
  const of_first = `in ${keys_that_differ(first)}, ${duration(since, now)}`;
  const is_cut = number(members.differ) === null && found.length === worst.length && found.length < others_of(members);
  const total = count(number(members.differ) ?? found.length);
  const how_many = `${is_cut ? "At least " : ""}${total} members differ from ${here}`;
  const reason = why_not_repaired(first) || (since < 60_000 ? "A repair normally takes a few seconds." : "");
  const sample = list(object(first.difference).sample);
  return {
    level: since === null || since >= 60_000 ? bad : since >= 10_000 ? warning : notice,
    kind: `differs ${found.map(member => member.id).join(" ")}`,
    title: found.length === 1 ? [link(first), ` differs ${of_first}`]
      : how_many,
    more: found.length === 1 ? reason : ["The worst is ", link(first), `: it differs ${of_first}. ${reason}`],
    keys: sample,
    key_total: number(object(first.difference).keys),
    commands: [[about_member("diff", first), "lists the keys that differ"],
               [sample.length > 0 && about_key("why", sample[0]), "shows one key on every member"]],
  };
}

function silent(members) {
  const found = list(members.worst).filter(member => member.state === "dead" || member.state === "suspect");
  const number_of = Math.max(sum(number(members.suspect), number(members.dead)) ?? 0, found.length);
  if (number_of === 0) return null;
  const first = found.find(member => member.state === "dead") ?? found[0];
  const is_dead = first?.state === "dead" || members.dead > 0;
  return {
    level: is_dead ? bad : warning,
    kind: `silent ${found.map(member => member.id).join(" ")}`,
    title: number_of === 1 && first ? [link(first), ` is not responding: last seen ${ago(first.heard_ago_ms)}`]
      : [`${count(number_of)} members are not responding`, first && [", for example ", link(first)]],
    more: number_of === 1 ? "It keeps its data and will catch up when it returns. Until then, deletes are kept for it."
      : "They keep their data and will catch up when they return. Until then, deletes are kept for them.",
    commands: [["starling members", "lists the members and their state"],
               [first?.long_gone && about_member("cluster forget", first), "only if that host is gone for good"]],
  };
}

function of_this_node(monitor, here) {
  const node = object(monitor.node);
  const rescued = number(object(monitor.figures).rescued_records);
  return [
    node.ready === false && {level: bad, kind: "not ready", title: `${here} is not ready`,
      more: escaped(text(node.why_not_ready)), commands: [["starling doctor"]]},
    text(node.refuses_writes) && {level: bad, kind: "refuses writes",
      title: `${here} is refusing writes: ${escaped(node.refuses_writes)}`, commands: [["starling status"]]},
    node.frozen === true && {level: warning, kind: "frozen",
      title: `${here} is frozen: replication is paused`, commands: [["starling node thaw", "resumes replication"]]},
    node.current === false && {level: warning, kind: "behind",
      title: `${here} is behind: it has missed deletes that other members have purged`,
      more: "It receives records, but will not send its old records until it has caught up.",
      commands: [["starling status"]]},
    rescued > 0 && {level: warning, kind: "rescue",
      title: `${plural(rescued, "record needs", "records need")} your decision`,
      commands: [["starling conflicts rescue list"]]},
  ];
}

function of_rules(rules) {
  const failing = list(rules.checks).filter(check => !["pass", "unknown"].includes(check.result) && text(check.result));
  const is_low = number(rules.score) !== null && number(rules.threshold) !== null && rules.score < rules.threshold;
  if (failing.length === 0 && !is_low) return null;
  return {
    level: is_low ? bad : warning,
    kind: `rules ${failing.map(check => check.name).join(" ")}`,
    title: failing.length === 0 ? `The compliance score is ${ratio(rules.score)}, below ${ratio(rules.threshold)}`
      : `${failing.length === 1 ? "A rule is" : `${failing.length} rules are`} violated: ` +
        failing.map(check => shown(check.name)).join(", "),
    more: escaped(text(failing[0]?.evidence) ?? ""),
    commands: [["starling health --spec"]],
  };
}

// The page looks at members and data itself. All else the node says in the sentences of `starling doctor`.
function of_doctor(monitor) {
  const own = new Set(monitor.satellite ? ["node"]
    : ["node", "member", "data", "refused", "sync", "replication", "rescue", "conflicts"]);
  return list(monitor.findings).filter(found => text(found.level) && found.level !== "ok" && !own.has(found.topic))
    .map(found => ({level: found.level === "failure" ? bad : warning, kind: `doctor ${found.topic}`,
                    title: escaped(text(found.text) ?? "?"), more: escaped(text(found.fix) ?? ""), commands: []}));
}

// Everything that needs attention, the worst first. The first one with a level above `remark` becomes the verdict.
function findings(monitor) {
  const members = object(monitor.members);
  const here = name_of(object(monitor.node));
  const conflicts = number(object(monitor.figures).conflicts_last_hour);
  const refused = list(monitor.refused_peers);
  const others = others_of(members);
  const not_compared = list(members.worst).filter(member => member.verdict === "unknown" && member.state === "alive");
  return [
    differing(members, here, number(monitor.time_ms)),
    silent(members),
    ...of_this_node(monitor, here),
    ...of_doctor(monitor),
    !list(monitor.findings).some(found => found.topic === "rules" && found.level !== "ok") && of_rules(object(monitor.rules)),
    not_compared.length > 0 && {level: notice, kind: "not compared",
      title: not_compared.length === 1 ? [link(not_compared[0]), ` has not been compared with ${here} yet`]
        : `${not_compared.length} members have not been compared with ${here} yet`,
      commands: [["starling check --all --within 30s", "waits until all members are in sync"]]},
    others === null && {level: notice, kind: "unknown", title: "It is not known whether the members hold the same data",
      commands: [["starling members"]]},
    ...refused.slice(0, 3).map(peer => ({level: remark, kind: `refused ${peer.address}`,
      title: [make("bdi", null, name_of(peer)), ` at ${shown(peer.address)} could not be connected: `,
              shown(peer.reason)], commands: []})),
    refused.length > 3 && {level: remark, kind: "refused", title: `${refused.length - 3} more nodes could not be connected`,
      commands: [["starling members"]]},
    conflicts > 0 && {level: remark, kind: "conflicts",
      title: `${plural(conflicts, "write was", "writes were")} lost to a concurrent write in the last hour`,
      commands: [["starling conflicts list"]]},
  ].filter(Boolean).sort((a, b) => b.level - a.level);
}

function all_well(monitor) {
  const members = object(monitor.members);
  const others = others_of(members);
  const here = name_of(object(monitor.node));
  const equal = number(members.equal);
  if (monitor.satellite) {
    const {state, upstream} = object(monitor.satellite);
    return state === "in_sync" ? {level: remark, kind: "equal", title: `${here} is in sync with ${shown(upstream)}`, commands: []}
      : {level: notice, kind: "unknown", title: `${here} is not confirmed to be in sync`, commands: [["starling check"]]};
  }
  if (others === 0) return {level: remark, kind: "alone", title: `${here} is the only member`,
    commands: [["starling invite", "prints an invitation for another host"]]};
  if (equal === null || equal < others) return {level: notice, kind: "some equal",
    title: `${count(equal === null ? null : equal + 1)} of ${count(others + 1)} members hold the same data`,
    commands: [["starling check --all --within 30s", "waits until all members are in sync"]]};
  return {level: remark, kind: "equal", title: `All ${count(others + 1)} members hold the same data`, commands: []};
}

// ---- The overview ----

const ratio = value => number(value) === null ? "?" : value.toFixed(2);
const percent = value => number(value) === null ? "?" : `${Math.round(100 * value)} %`;

function keys_line({keys = [], key_total}) {
  if (keys.length === 0) return null;
  const first = keys.slice(0, 6);
  const rest = key_total - first.length;
  return make("p", {class: "keys"}, "Keys: ", first.map((entry, index) =>
    [index > 0 && " ", make("bdi", {class: "key"}, key_text(entry))]), rest > 0 && ` and ${count(rest)} more`);
}

function verdict_view(monitor) {
  const found = findings(monitor);
  const first = found.length > 0 && found[0].level > remark ? found.shift() : all_well(monitor);
  say(first, monitor);
  at("verdict").className = level_names[first.level];
  return [
    make("h1", null, first.title),
    first.more && make("p", null, first.more),
    keys_line(first),
    first.commands.length > 0 && make("p", null, "Run on ", name_of(object(monitor.node)), ":"),
    commands(first.commands),
    found.length > 0 && make("h2", null, "Other findings"),
    found.length > 0 && make("ul", {class: "findings"}, found.map(each =>
      make("li", {"data-key": each.kind}, make("p", null, each.title), commands(each.commands)))),
  ];
}

// A screen reader hears the verdict when its kind changes, not each time that a number in it does.
function say(first, monitor) {
  const words = make("p", null, first.title).textContent;
  document.title = `${words} – ${name_of(object(monitor.node))}`;
  if (at("spoken").dataset.kind === first.kind) return;
  at("spoken").dataset.kind = first.kind;
  at("spoken").textContent = words;
}

function uploads_fact(uploads) {
  const waiting = uploads.age_ms === null ? uploads.comparing ? "keys not compared yet" : "nothing waiting"
    : `${shown(uploads.entries)} entries and ${shown(uploads.keys)} keys, the oldest from ${ago(uploads.age_ms)}`;
  return ["Uploads", waiting, escaped(text(uploads.problem) ?? "")];
}

function satellite_view(satellite) {
  const words = values => Array.isArray(values) && values.length > 0 ? escaped(values.join(", ")) : null;
  const loading = words(satellite.loading);
  return facts([
    ["Satellite", shown(satellite.name), `scope ${shown(satellite.scope)}`],
    ["Upstream", escaped(text(satellite.upstream) ?? "not connected"), escaped(text(satellite.upstream_address) ?? "")],
    ["Last in sync", satellite.data_age_ms === null ? "never" : ago(satellite.data_age_ms)],
    ["Prefixes", words(satellite.read) ?? "see starling status", loading && `loading ${loading}`],
    ["Local databases", words(satellite.local_databases) ?? "none"],
    ...(satellite.uploads ? [uploads_fact(object(satellite.uploads))] : []),
  ]);
}

function metrics_view(monitor) {
  if (monitor.satellite) return satellite_view(object(monitor.satellite));
  const metrics = object(monitor.figures);
  const members = object(monitor.members);
  const others = others_of(members);
  const equal = number(members.equal);
  const oldest = metrics.oldest_unacknowledged_write_ms;
  const states = ["alive", "suspect", "dead", "left"].filter(state => state === "alive" || members[state] !== 0)
    .map(state => `${count(members[state])} ${state}`);
  return facts([
    ["Members", states.join(", ")],
    ["In sync", `${count(equal === null ? null : equal + 1)} of ${count(others === null ? null : others + 1)}`],
    ["Keys that differ", count(object(monitor.difference).keys)],
    // A node measures the lag of the writes that peers push to it.
    metrics.record_lag_p50_ms === null ? ["Replication lag", "–", "no recent writes received"]
      : ["Replication lag", age(metrics.record_lag_p50_ms), `p99 ${age(metrics.record_lag_p99_ms)}`],
    ["Unacknowledged write", oldest === 0 ? "none" : age(oldest)],
    ["Largest clock offset", age(metrics.clock_offset_max_ms)],
  ]);
}

function node_view(monitor) {
  const metrics = object(monitor.figures);
  const held = object(monitor.horizon_held_by);
  const holder = text(held.name) || text(held.id) ? link(held) : "no member";
  const of_members = [
    ["Purge waiting for", monitor.horizon_held_by === undefined ? "?" : holder, text(held.id) && age(held.held_ms)],
    metrics.history_on === false ? ["History covers", "off"]
      : ["History covers", age(metrics.history_daily_reach_ms), `${age(metrics.history_reach_ms)} at 1 s resolution`],
    ["Conflicts, last hour", count(metrics.conflicts_last_hour)],
    ["Open repair sessions", count(metrics.sessions_open)],
  ];
  return [make("h2", null, "This node"), facts([
    ["Keys", count(metrics.keys),
     (metrics.elements > 0 ? `${count(metrics.elements)} elements, ` : "") + `${count(metrics.tombstones)} deletes kept`],
    ...(monitor.satellite ? [] : of_members),
    metrics.metered_links > 0 && ["Metered traffic per month", monthly_text(metrics.metered_monthly_bytes),
                                  plural(metrics.metered_links, "link", "links")],
    ["Disk free", percent(metrics.disk_free_ratio)],
    ["Memory", bytes(metrics.resident_bytes)],
  ])];
}

function data_text(member) {
  if (differs(member)) {
    const keys = number(object(member.difference).keys);
    return [make("b", {class: "sign bad"}, "≠"), ` ${keys ? plural(keys, "key differs", "keys differ") : "differs"}`];
  }
  if (member.verdict === "equal") return [make("b", {class: "sign good"}, "="), " in sync"];
  return [make("b", {class: "sign"}, "?"), " not compared"];
}

const cells_of = member => member.verdict === "equal" ? Array(cells).fill(0) : object(member.difference).cells;

// What a member of a large cluster says about itself. That it differs has a column of its own.
function problems_of(member) {
  const said = Array.isArray(member.problems) ? member.problems.filter(text) : [];
  const implied = said.includes("disk full") ? ["low on disk space", "refuses writes"] : [];
  return [...new Set([member.frozen === true && "frozen", ...said])]
    .filter(problem => problem && problem !== "differs from its neighbours" && !implied.includes(problem))
    .map(problem => escaped(problem));
}

function state_text(member) {
  const state = text(member.state) ?? "?";
  const is_cut = member.linked === false && state === "alive" && !member.distant;
  const remarks = [...problems_of(member), is_cut && "no link"].filter(Boolean);
  return [make("span", {class: state === "alive" ? "" : state === "left" ? "quiet" : "bad"}, escaped(state)),
          remarks.length > 0 && make("span", {class: "warning"}, `, ${remarks.join(", ")}`)];
}

const monthly_text = value => number(value) === null ? "not known yet" : bytes(value);

const traffic_columns = [["In / out", "cost"], ["Per month", "cost"]];

function traffic_cells(member) {
  if (!member.traffic) return ["", ""];
  const traffic = object(member.traffic);
  return [`${bytes(traffic.bytes_in)} / ${bytes(traffic.bytes_out)}`,
          [bytes(traffic.monthly_bytes), member.metered === true && make("span", {class: "quiet"}, " metered")]];
}

function traffic_view(member) {
  const traffic = object(member.traffic);
  return [make("h2", null, "Traffic"), facts([
    ["Metered", member.metered === true ? "yes" : "no"],
    ["Received", bytes(traffic.bytes_in), "since this node started"],
    ["Sent", bytes(traffic.bytes_out)],
    ["Per month", monthly_text(traffic.monthly_bytes),
     number(traffic.monthly_bytes) !== null && `estimated from ${age(traffic.observed_ms)}`],
  ])];
}

function members_view(monitor) {
  if (monitor.satellite) return null;
  const members = object(monitor.members);
  const worst = list(members.worst);
  const all = object(monitor.difference);
  const keys = number(all.keys);
  const unknown = worst.filter(member => member.verdict === "unknown").length;
  const columns = [["Member", "name"], ["State", "state"], ["Data", "data"], ["Out of sync for", "since"],
                   ["Key space, first to last key", "space"], ["Last seen", "heard"], ["Round trip", "trip"],
                   ...traffic_columns];
  const rows = worst.map(member => ({key: text(member.id), row: [
    link(member), state_text(member), data_text(member), member.verdict === "equal" ? "" : age(member.unequal_ms),
    strip(cells_of(member)), ago(member.heard_ago_ms), age(member.rtt_ms), ...traffic_cells(member)]}));
  const others = others_of(members);
  const verdict = worst.some(differs) ? "differs" : others > 0 && members.equal === others ? "equal" : "unknown";
  const total = others === 0 ? "" : [data_text({verdict, difference: all}), unknown > 0 && keys > 0 && ", or more"];
  rows.unshift({key: "all", kind: "all", row: ["All members", "", total, "", strip(all.cells), "", "", "", ""]});
  return [
    make("div", {class: "title"},
         make("h2", null, worst.length < others ? `The ${worst.length} least healthy members` : "Members"),
         make("p", null, `compared with ${name_of(object(monitor.node))}`)),
    table("Members, least healthy first", columns, rows, "members"),
    make("p", {class: "quiet"}, "Each bar is one of 64 parts of the key space. Its height shows how many keys differ ",
         "there: 1, 10, 100, 1,000 or more."),
    worst.length < others && make("p", null,
      make("button", {type: "button", "data-act": "members", "aria-expanded": String(seen.lists_all)},
           seen.lists_all ? "Hide the list of all members" : `Show all ${count(members.total)} members`)),
  ];
}

// The report /api/v1/members has other fields than the worst members of /api/v1/monitor.
function from_report(member) {
  const is_compared = member.distant === true ? member.state === "alive" && !member.frozen : number(member.equal_at) !== null;
  const is_equal = member.differs === false && is_compared && member.outdated !== true;
  return {...member, verdict: member.differs === true ? "differs" : is_equal ? "equal" : "unknown"};
}

const rows_max = 300;  // More rows would make a phone slow; the filter finds the rest.

function all_members_view() {
  const report = object(seen.members);
  if (text(report.failure)) return make("p", {class: "bad"}, report.failure);
  const known = new Map(list(object(object(seen.monitor).members).worst).map(member => [member.id, member]));
  const members = list(report.members).map(member => ({...from_report(member), ...known.get(member.id)}));
  const urgency = [differs, member => member.state !== "alive", member => member.verdict !== "equal", () => true];
  const rank = member => urgency.findIndex(applies => applies(member));
  const words = seen.filter.toLowerCase().split(/\s+/).filter(Boolean);
  const matches = member => {
    const state = [...problems_of(member), member.linked === false && !member.distant && "no link", text(member.site),
                   member.metered === true && "metered"];
    const found = [name_of(member), member.id, member.address, member.state, member.verdict,
                   member.verdict === "equal" && "in sync", ...state]
      .filter(Boolean).join(" ").toLowerCase();
    return words.every(word => found.includes(word));
  };
  const found = members.filter(matches).sort((a, b) =>
    rank(a) - rank(b) || name_of(a).localeCompare(name_of(b), "en", {numeric: true}));
  const columns = [["Member", "name"], ["State", "state"], ["Data", "data"], ["Last seen", "heard"],
                   ["Clock offset", "trip"], ...traffic_columns, ["Address", "address"]];
  const row_of = member => member.self === true
    ? [link(member), state_text({...member, linked: true}), "this node", "", "", "", "", shown(member.address)]
    : [link(member), state_text(member), data_text(member), ago(member.heard_ago_ms),
       age_signed(member.offset_ms), ...traffic_cells(member), shown(member.address)];
  const rows = found.slice(0, rows_max).map(member => ({key: text(member.id), row: row_of(member)}));
  return [
    make("p", {class: "quiet", role: "status"}, `${count(found.length)} of ${count(members.length)} members match`,
         found.length > rows_max && `; the first ${rows_max} are shown`),
    table("All members", columns, rows, "members"),
  ];
}

const age_signed = ms => number(ms) === null ? "?" : `${ms < 0 ? "−" : ms > 0 ? "+" : ""}${age(Math.abs(ms))}`;

function conflicts_view(monitor) {
  const conflicts = list(monitor.conflicts);
  const columns = [["Key", "key"], ["Detected", "time"], ["Loser", "origin"], ["Winner", "origin"],
                   ["Command", "wide"]];
  return conflicts.length > 0 && [
    make("h2", null, "Recent lost writes"),
    make("p", {class: "quiet"}, "Two members wrote the same key concurrently, and the later write won. ",
         "The other value is kept for seven days. Use ", code("restore"), " instead of ", code("show"),
         " to bring it back."),
    table("Recent lost writes", columns, conflicts.map(entry => ({row: [
      make("bdi", {class: "key"}, key_text(entry)), moment(number(entry.found_ms), number(monitor.time_ms)),
      make("bdi", null, shown(entry.lost_origin)), make("bdi", null, shown(entry.won_origin)),
      command_or_reason(about_key("conflicts show", entry))]})), "conflicts"),
  ];
}

const command_or_reason = line => line ? code(line) : "this key cannot be passed as a shell argument";

function assurance_view(monitor) {
  const lines = list(monitor.assurance);
  return lines.length > 0 && [make("h2", null, "Assurance"), table("Assurance", [["Subject", "name"], ["State", "long"]],
    lines.map(line => ({row: [shown(line.label), shown(line.text)]})))];
}

function rules_view(monitor) {
  if (monitor.rules === null || monitor.rules === undefined) return null;
  const rules = object(monitor.rules);
  const now = number(monitor.time_ms);
  const rank = check => check.result === "pass" ? 1 : 0;
  const checks = list(rules.checks).sort((a, b) => rank(a) - rank(b));
  const corrections = list(rules.corrections);
  const check_columns = [["Check", "name"], ["Result", "state"], ["For", "since"], ["Evidence", "long"]];
  const correction_columns = [["At", "time"], ["Check", "name"], ["Action", "state"], ["Before", ""], ["After", ""]];
  return [
    make("h2", null, "Rules"),
    facts([
      ["Score now", ratio(rules.score), `${rules.incomplete === true ? "incomplete; " : ""}needs ${ratio(rules.threshold)}`],
      [number(rules.hour_covers_ms) !== null && rules.hour_covers_ms < 59 * 60000 ? `Last ${age(rules.hour_covers_ms)}` : "Last hour",
       ratio(rules.hour)],
      ["Specification", shown(rules.id)],
      ["Version", count(rules.version)],
    ]),
    checks.length > 0 && table("Checks", check_columns, checks.map(check => ({row: [
      shown(check.name), make("b", {class: {pass: "good", unknown: ""}[check.result] ?? "bad"}, shown(check.result)),
      age(check.since_ms), shown(check.evidence)]}))),
    corrections.length > 0 && [make("h3", null, "Corrections"), table("Corrections", correction_columns,
      corrections.map(({at_ms, check, action, before, after}) =>
        ({row: [moment(at_ms, now), ...[check, action, before, after].map(shown)]})))],
  ];
}

// ---- The page of one member ----

function what_is_known(member, monitor) {
  if (member.self === true) return " is the node that serves this page";
  const how_long = duration(number(member.unequal_ms), number(monitor.time_ms));
  if (differs(member)) return ` differs in ${keys_that_differ(member)}, ${how_long}`;
  if (member.verdict === "equal") return ` holds the same data as ${name_of(object(monitor.node))}`;
  return " is not known to be in sync";
}

function member_view(id) {
  const monitor = object(seen.monitor);
  const node = object(monitor.node);
  const known = list(object(monitor.members).worst).find(member => member.id === id);
  const reported = list(object(seen.members).members).find(member => member.id === id);
  const back = make("p", null, make("a", {href: "#", class: "back"}, "← Back to all members"));
  if (!known && !reported) {
    return [back, make("h1", {tabindex: -1}, seen.members ? "No such member" : "Loading members…"),
            seen.members && make("p", null, `${name_of(node)} does not know of a member with the id ${escaped(id)}.`),
            seen.members && commands([["starling members", "lists the members and their state"]])];
  }
  const member = {...reported && from_report(reported), ...known};
  const difference = object(member.difference);
  const sample = list(difference.sample);
  const rest = number(difference.keys) - sample.length;
  const is_self = member.self === true;
  const flag = value => value === true ? "yes" : value === false ? "no" : "?";
  const values = cells_of(member);
  document.title = `${name_of(member)} – ${name_of(node)}`;
  return [
    back,
    make("h1", {tabindex: -1}, make("bdi", null, name_of(member)), what_is_known(member, monitor)),
    make("p", null, why_not_repaired(member)),
    !is_self && commands([[about_member("diff", member), "lists the keys that differ"],
      [member.long_gone && about_member("cluster forget", member), "only if that host is gone for good"]]),
    !is_self && [make("h2", null, "Key space, first to last key"), strip(values),
                 make("p", {class: "quiet"}, sentence(strip_text(values)))],
    sample.length > 0 && [
      make("h2", null, "Keys that differ"),
      table("Keys that differ", [["Key", "key"], ["Difference", "wide"], ["Command", "wide"]], sample.map(entry =>
        ({row: [make("bdi", {class: "key whole"}, key_text(entry)), shown(entry.what),
                command_or_reason(about_key("why", entry))]}))),
      rest > 0 && make("p", {class: "quiet"}, `and ${count(rest)} more`)],
    make("h2", null, "State"),
    facts([
      ["State", state_text(member)],
      !is_self && ["Last seen", ago(member.heard_ago_ms)],
      !is_self && ["Out of sync for", member.verdict === "equal" ? "in sync" : age(member.unequal_ms)],
      !is_self && ["Oldest difference", member.verdict === "equal" ? "none" : age(difference.oldest_ms)],
      difference.invisible > 0 && ["Invisible to clients", plural(number(difference.invisible), "key", "keys")],
      !is_self && ["Compared", ago(difference.compared_ago_ms)],
      !is_self && ["Round trip", age(member.rtt_ms)],
      !is_self && ["Clock offset", age_signed(member.offset_ms)],
      !is_self && ["Linked", flag(member.linked)],
      ["Frozen", flag(member.frozen)],
      ["On the roster", flag(member.in_roster)],
    ]),
    member.traffic && traffic_view(member),
    is_self && node_view(monitor),
    make("h2", null, "Identity"),
    facts([
      ["Address", shown(member.address)],
      ["Id", shown(member.id)],
      ["Invited by", shown(member.invited_by)],
      !is_self && ["Key exchange", shown(member.key_exchange)],
      !is_self && ["Signature", shown(member.signature)],
    ]),
  ];
}

const sentence = words => `${words[0].toUpperCase()}${words.slice(1)}.`;

// ---- History ----

// Series: [field, label, colour, factor, addend]. The last one is drawn on top and is named first.
const charts = [
  {title: "Replication lag", unit: age,
   series: [["record_lag_p99_ms", "p99", "second"], ["record_lag_p50_ms", "p50", "first"]]},
  {title: "Members", unit: count, whole: true,  // The daemon does not count itself as equal.
   series: [["members_alive", "alive", "second"], ["members_equal", "in sync", "first", 1, 1]]},
  {title: "Traffic with peers, per second", unit: bytes,
   series: [["peer_bytes_out", "out", "second"], ["peer_bytes_in", "in", "first"]]},
  {title: "Per minute", unit: count, whole: true,
   series: [["conflicts", "conflicts", "second", 60], ["sessions", "repair sessions", "first", 60]]},
];
const spans = [[1, "1 h"], [6, "6 h"], [24, "24 h"]];
const graphs = [];
let span = null;  // Hours, or the two ends in ms after a zoom with the mouse. null: the shortest that shows everything.

// The times in ms, and the values of one series at these times: null where there is no sample.
function times_of(history) {
  const step = number(history.step_s) ?? 60;
  const length = Math.max(0, ...Object.values(object(history.series)).map(values => values?.length ?? 0));
  return Array.from({length}, (_, index) => 1000 * (history.end_s - (length - 1 - index) * step));
}

function values_of(history, [field, , , factor = 1, addend = 0], length) {
  const values = object(history.series)[field];
  return Array.from({length}, (_, index) => {
    const value = number(Array.isArray(values) ? values[index] : null);
    return value === null ? null : value * factor + addend;
  });
}

function window_of(times) {
  if (Array.isArray(span)) return span;
  const end = times.at(-1);
  const hours = span ?? spans.find(([hours]) => end - times[0] <= hours * 3_600_000)?.[0] ?? 24;
  return [end - hours * 3_600_000, end];
}

// Grey areas show the times without samples, so that a gap does not look like a quiet hour.
function shade_gaps(times, rows, colour) {
  return (canvas, area, graph) => {
    canvas.fillStyle = colour;
    const shade = (from, to) => {
      const left = Math.max(area.x, graph.toDomXCoord(from));
      const right = Math.min(area.x + area.w, graph.toDomXCoord(to));
      if (right > left) canvas.fillRect(left, area.y, right - left, area.h);
    };
    const step = times[1] - times[0];
    let from = graph.xAxisRange()[0];
    rows.forEach(([time, ...values]) => {
      if (values.every(value => value === null)) return;
      if (+time - from > 1.5 * step) shade(from, +time);
      from = +time;
    });
    shade(from, times.at(-1));
  };
}

function draw_history() {
  const history = object(seen.history);
  const times = times_of(history);
  // The charts are about replication between members.
  at("history").hidden = times.length < 2 || !window.Dygraph || Boolean(object(seen.monitor).satellite);
  if (at("history").hidden || at("overview").hidden) return;
  const style = getComputedStyle(document.documentElement);
  const colour = name => style.getPropertyValue(`--${name}`).trim();
  const dateWindow = window_of(times);
  charts.forEach((chart, index) => {
    const columns = chart.series.map(series => values_of(history, series, times.length));
    const rows = times.map((time, row) => [new Date(time), ...columns.map(values => values[row])]);
    const options = {
      file: rows, dateWindow, colors: chart.series.map(([, , name]) => colour(name)),
      gridLineColor: colour("line"), axisLineColor: colour("line"),
      underlayCallback: shade_gaps(times, rows, colour("gap")),
    };
    if (graphs[index]) graphs[index].updateOptions(options);
    else graphs[index] = new_graph(chart, options);
  });
  show_spans(times);
  show("hours-table", hours_table(history, times));
}

function new_graph(chart, {file, ...options}) {
  const place = make("div", {class: chart === charts.at(-1) ? "chart last" : "chart"});
  const values = make("span", {class: "values"});
  at("charts").append(make("figure", null, make("figcaption", null, make("h3", null, chart.title), values), place));
  chart.values = values;
  show_values(chart, null);
  const is_last = chart === charts.at(-1);  // It alone has the labels of the common time axis.
  // Without the handlers for touches, a finger scrolls the page.
  const {touchstart, touchmove, touchend, ...mouse} = Dygraph.defaultInteractionModel;
  const mine = () => graphs[charts.indexOf(chart)];
  return new Dygraph(place, file, {
    ...options, labels: ["time", ...chart.series.map(([, label]) => label)], interactionModel: mouse,
    includeZero: true, drawGapEdgePoints: true, pointSize: 1.5,
    highlightCircleSize: 3, xRangePad: 0, animatedZooms: false,
    // The width of a line tells the series apart without colours.
    series: Object.fromEntries(chart.series.map(([, label, colour]) =>
      [label, {strokeWidth: colour === "first" ? 2 : 1}])),
    axes: {
      x: {axisLabelFormatter: time => clock(+time, false), axisLabelWidth: 44, pixelsPerLabel: 52, drawAxis: is_last,
          drawGrid: true},
      y: {axisLabelFormatter: value => chart.whole && value % 1 !== 0 ? "" : chart.unit(value), axisLabelWidth: 58,
          pixelsPerLabel: 24, labelsKMG2: chart.unit === bytes},
    },
    highlightCallback: (_, time, points, row) => select(row, mine()),
    unhighlightCallback: () => select(null, mine()),
    zoomCallback: (from, to) => {
      const [first, last] = mine().xAxisExtremes();
      zoom(from <= first && to >= last ? null : [from, to]);
    },
  });
}

function zoom(to) {
  span = to;
  draw_history();
}

// All charts show their values at the same time.
function select(row, source) {
  for (const [index, chart] of charts.entries()) {
    const graph = graphs[index];
    show_values(chart, row);
    if (graph === source || !graph) continue;
    if (row === null) graph.clearSelection();
    else graph.setSelection(row, undefined, false, false);
  }
}

// Beside each label: the value at the time under the pointer, or the newest one.
function show_values(chart, row) {
  const history = object(seen.history);
  const times = times_of(history);
  const index = row ?? times.length - 1;
  chart.values.replaceChildren(...[...chart.series].reverse().map(series => make("span", {class: series[2]},
    `${series[1]} `, make("b", null, chart.unit(values_of(history, series, times.length)[index])))),
    make("time", null, row === null ? "now" : `at ${clock(times[index], false)}`));
}

function show_spans(times) {
  const [from, to] = window_of(times);
  const hours = (to - from) / 3_600_000;
  const is_shown = each => !Array.isArray(span) && each === hours;
  show("spans", spans.map(([each, label]) =>
    make("button", {type: "button", "data-span": each, "aria-pressed": String(is_shown(each))}, label)));
  const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  at("zone").textContent = `Times in ${zone && zone !== "UTC" ? `${zone}, ` : ""}${utc_offset(to)}. Grey: no data.`;
}

// What the charts show, in words: the extreme values of each hour.
function hours_table(history, times) {
  const hours = new Map();
  times.forEach((time, index) => {
    const start = new Date(time).setMinutes(0, 0, 0);
    hours.set(start, [...hours.get(start) ?? [], index]);
  });
  const series = name => object(history.series)[name] ?? [];
  const over = (name, indexes, combine) => {
    const known = indexes.map(index => number(series(name)[index])).filter(value => value !== null);
    return known.length > 0 ? combine(known) : null;
  };
  const least = values => Math.min(...values), most = values => Math.max(...values);
  const total = values => Math.round(60 * values.reduce((a, b) => a + b, 0));
  // Hours with fewer members than there were at other times stand out.
  const members = (name, addend) => {
    const best = over(name, times.map((_, index) => index), most);
    return indexes => {
      const fewest = over(name, indexes, least);
      return make(fewest < best && fewest !== null ? "strong" : "span", null, count(sum(fewest, addend)));
    };
  };
  const [alive, equal] = [members("members_alive", 0), members("members_equal", 1)];
  return [
    make("p", {class: "quiet"}, "Maximum lag, minimum member counts and totals for each hour."),
    table("By hour", [["From", "time"], ["Lag p99", ""], ["Alive", ""], ["In sync", ""], ["Conflicts", ""],
      ["Repairs", ""], ["From peers", "traffic"], ["To peers", "traffic"]],
      [...hours].reverse().map(([start, indexes]) => ({key: String(start), row: [
        clock(start, false), age(over("record_lag_p99_ms", indexes, most)), alive(indexes), equal(indexes),
        count(over("conflicts", indexes, total)), count(over("sessions", indexes, total)),
        bytes(over("peer_bytes_in", indexes, total)), bytes(over("peer_bytes_out", indexes, total))]})), "hours")];
}

// ---- Asking the daemon, and showing the answers ----

async function ask(path) {
  const response = await fetch(`api/v1/${path}`, {signal: AbortSignal.timeout(timeout_ms), cache: "no-store"});
  if (!response.ok) throw new Error(`it returned HTTP status ${response.status}`);
  return object(await response.json());
}

const chosen = () => location.hash.startsWith("#member=") ? decode(location.hash.slice(8)) : null;

function decode(part) {
  try {
    return decodeURIComponent(part);
  } catch {  // Not an encoded text.
    return part;
  }
}

function header_view(monitor) {
  const node = object(monitor.node);
  const now = number(monitor.time_ms);
  show("node", "seen from ", link(node),
       make("span", {class: "quiet"}, ` ${shown(node.version)}, up ${age(node.uptime_ms)}`));
  show("answer", now === null ? "?" : `as of ${clock(now)} ${utc_offset(now)}`);
}

function render() {
  document.body.classList.toggle("stale", seen.failure !== "");
  const failure = at("failure");
  failure.hidden = seen.failure === "";
  if (seen.failure) {
    const who = seen.monitor ? name_of(object(seen.monitor.node)) : `The daemon at ${location.host}`;
    const words = seen.answered_at === null ? `${who} has not responded yet: ${seen.failure}. This page will keep retrying.`
      : `${who} is not responding: ${seen.failure}. The last response was at ${moment(seen.answered_at)}, and the metrics ` +
        "below are from that time. This page will keep retrying. On that host, run: systemctl status starlingd";
    if (failure.textContent !== words) failure.textContent = words;
    at("spoken").dataset.kind = "";  // The next verdict is news again.
    document.title = `No response – ${seen.monitor ? name_of(object(seen.monitor.node)) : "Starling"}`;
  }
  const id = chosen();
  at("overview").hidden = id !== null || !seen.monitor;
  at("member").hidden = id === null || !seen.monitor;
  if (!seen.monitor || seen.failure && at("verdict").firstChild && id === null) return;
  header_view(seen.monitor);
  if (id !== null) {
    show("member", member_view(id));
    return;
  }
  const views = {verdict: verdict_view, metrics: metrics_view, members: members_view, this: node_view,
                 conflicts: conflicts_view, rules: rules_view, assurance: assurance_view};
  for (const [place, view] of Object.entries(views)) {
    const content = view(seen.monitor);
    at(place).hidden = !content;
    show(place, content);
  }
  if (performance.getEntriesByName("first metrics").length === 0) {
    performance.mark("first metrics");
    load_charts();
  }
  at("all").hidden = !seen.lists_all;
  if (seen.lists_all) show("all-table", all_members_view());
}

async function read_members() {
  seen.members_at = Date.now();
  try {
    seen.members = await ask("members");
  } catch (error) {
    seen.members ??= {failure: `Could not load the member list: ${reason_of(error)}.`};
  }
}

function reason_of(error) {
  if (error.name === "TimeoutError") return `no response within ${timeout_ms / 1000} s`;
  if (error instanceof SyntaxError) return "the response is not valid JSON";
  return error instanceof TypeError ? "no connection" : error.message;
}

async function poll() {
  try {
    seen.monitor = await ask("monitor");
    seen.answered_at = number(seen.monitor.time_ms) ?? Date.now();
    seen.failure = "";
  } catch (error) {
    seen.failure = reason_of(error);
  }
  const id = chosen();
  const is_listed = list(object(object(seen.monitor).members).worst).some(member => member.id === id);
  const is_old = !seen.members || Date.now() - seen.members_at >= members_ms;
  if (!seen.failure && is_old && (id === null ? seen.lists_all : !is_listed)) await read_members();
  render();
}

async function poll_history() {
  try {
    seen.history = await ask("history");
  } catch {  // The charts keep their old values. The other question tells the user that the daemon does not answer.
    return;
  }
  draw_history();
  charts.forEach(chart => chart.values && show_values(chart, null));
}

// Runs `task` now and then every `ms`, but not while nobody sees the page. Returns a function that runs it at once.
function repeat(task, ms) {
  let timer = 0, is_running = false;
  const run = async () => {
    clearTimeout(timer);
    if (document.hidden || is_running) return;
    is_running = true;
    await task();
    is_running = false;
    timer = setTimeout(run, ms);
  };
  document.addEventListener("visibilitychange", run);
  run();
  return run;
}

// Called after the first metrics, because charts are drawn only beside them, and the library for charts is larger than
// the rest of the page.
function load_charts() {
  document.head.append(make("link", {rel: "stylesheet", href: "dygraph.min.css"}));
  const script = make("script", {src: "dygraph.min.js"});
  script.addEventListener("load", () => {
    // The other plugins write inline styles, which the content policy forbids.
    Dygraph.PLUGINS = [Dygraph.Plugins.Axes, Dygraph.Plugins.Grid];
    repeat(poll_history, history_ms);
  });
  document.head.append(script);
}

async function on_click({target}) {
  const button = target.closest("button");
  if (!button) return;
  if (button.dataset.copy) {
    const is_copied = await navigator.clipboard.writeText(button.dataset.copy).then(() => true, () => false);
    button.textContent = is_copied ? "Copied" : "Not allowed by the browser";  // Until the next refresh.
  } else if (button.dataset.span) {
    zoom(Number(button.dataset.span));
  } else if (button.dataset.act === "members") {
    seen.lists_all = !seen.lists_all;
    if (seen.lists_all) await read_members();
    render();
    if (seen.lists_all) at("filter").focus();
  }
}

let left_at = 0;  // The scroll position of the overview.

function on_hash_change({oldURL}) {
  render();
  if (chosen() !== null) {
    scrollTo(0, 0);
    at("member").querySelector("h1")?.focus({preventScroll: true});
    refresh();
  } else {
    graphs.forEach(graph => graph.resize());  // The window may have another width now.
    draw_history();
    scrollTo(0, left_at);
    const hash = new URL(oldURL).hash;
    document.querySelector(`a[href="${CSS.escape(hash)}"]`)?.focus({preventScroll: true});
  }
}

document.addEventListener("click", on_click);
document.addEventListener("click", ({target}) => {
  if (target.closest("a") && chosen() === null) left_at = scrollY;
}, true);
window.addEventListener("hashchange", on_hash_change);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", draw_history);
at("filter").addEventListener("input", ({target}) => {
  seen.filter = target.value;
  render();
});
const refresh = repeat(poll, poll_ms);
