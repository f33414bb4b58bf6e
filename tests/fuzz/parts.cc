// Commands that run in parts, against a reference node that runs them whole. Each line is
// "SEED STEPS". A step is one random command or transaction. Between its parts the node crashes,
// stalls, loses the client, serves a reader, or receives a write of a peer.

#include <algorithm>
#include <string>
#include <vector>

#include "core/prng.h"
#include "fuzz/cluster.h"
#include "fuzz/fuzzers.h"

namespace starling::fuzz {
namespace {

constexpr std::uint64_t parts_steps_max = 60;  // For one input.
constexpr int parts_turns_max = 5'000;         // For one step.

// The keys of a type are its letter and 0 or 1. In these commands, K is one of them and O the
// other. N is a number, I an index, and V one of a few values. Words in
// brackets are repeated.
struct KeyFamily {
  char letter;
  std::string_view fill;
  std::string_view read;
  std::vector<std::string_view> changes;
  std::string_view add_marker{};  // A peer's write that none of `changes` may remove.
  std::string_view remove_marker{};
};

const std::vector<KeyFamily> key_families = {
    {'l',
     "rpush K [ V]",
     "lrange K 0 -1",
     {"ltrim K I I", "ltrim K N -1", "lrem K I V", "lrem K 0 V", "lpush K [ V]", "lpop K 2",
      "lset K I V", "linsert K before V V", "lmove K O left right"},
     "lpush K marker",
     "lrem K 0 marker"},
    {'z',
     "zadd K [ N mN]",
     "zrange K 0 -1 withscores",
     {"zremrangebyscore K N 1000", "zremrangebyscore K 0 (N", "zincrby K N mN"},
     "zadd K -1 marker",
     "zrem K marker"},
    {'r',
     "zadd K [ 0 mN]",
     "zrange K 0 -1",
     {"zremrangebyrank K I I", "zremrangebylex K (mN +", "zremrangebylex K - (mN"}},
    {'h',
     "hset K [ fN N]",
     "hgetall K",
     {"hincrby K fN N", "hdel K fN fN", "hexpireat K 1900000000 fields 1 fN"},
     "hset K marker 1",
     "hdel K marker"},
    {'s', "sadd K [ mN]", "smembers K", {"srem K mN mN"}, "sadd K marker", "srem K marker"},
    {'x',
     "[xadd K * f N\n]",
     "xrange K - +",
     {"xtrim K maxlen N", "xtrim K maxlen 1", "xadd K maxlen 2 * f N",
      "xgroup create K g 0\nxreadgroup group g c streams K >", "xgroup delconsumer K g c"}}};

const std::vector<std::string_view> key_replacements = {"rename K O", "renamenx K O",
                                                        "copy K O replace", "del O\ncopy K O",
                                                        "move K 1\nselect 1\nmove K 0\nselect 0"};
const std::vector<std::string_view> key_extras = {"incr n", "expireat K 19N5555555", "persist K",
                                                  "eval 'return redis.call(\"incr\", \"n\")' 1 n"};

// Stream ids depend on node time, and so do their lengths and the last digits of an expiry.
std::string without_times(std::string_view replies) {
  std::string text;
  for (const auto line : core::split(replies, '\n')) {
    const bool is_id = line.starts_with("18") && line.contains('-');
    if (!is_id && (!line.starts_with('$') || line.starts_with("$-"))) {
      text += line.starts_with(":19") ? line.substr(0, 6) : line;
    }
  }
  return text;
}

class PartsRun {
 public:
  explicit PartsRun(std::uint64_t seed)
      : dice_{seed},
        subject_{lines_of("!cluster 3\n!parts " + std::to_string(dice_.below(8'000)))},
        reference_{{}},
        host_{dice_.below(2) == 0 ? "!host 1" : "!host 3"} {
    direct(host_);
  }

  void step();
  void finish();
  std::uint64_t splits() const { return splits_; }

 private:
  enum Client : std::size_t { asker, writer, reader };
  struct Step {
    const KeyFamily& family;
    std::string commands{};
    std::string reads{};
    bool replaces = false;  // It may remove a peer's marker.
    bool allows_marker = false;
    bool has_marker = false;
    bool has_writer = true;  // These two clients still wait for their replies.
    bool has_reader = false;
    bool has_lost_power = false;
  };

  const auto& any_of(const auto& all) { return all[dice_.below(all.size())]; }
  std::string expand(std::string_view pattern, const KeyFamily& family, std::uint64_t key);
  Step make_step();
  std::string reads_of(const KeyFamily& family, bool with_ttls);
  Process& process() { return *subject_.selected().process; }
  void direct(std::string_view line) { subject_.run(lines_of(line).at(0)); }
  void disturb(Step& step);
  void add_marker(Step& step);
  void remove_marker(const Step& step);
  static void send(Cluster& cluster, Client client, const std::string& commands);
  static std::string await(Cluster& cluster, Client client, const std::string& commands);
  static std::string ask(Cluster& cluster, const std::string& commands) {
    send(cluster, asker, commands);
    return await(cluster, asker, commands);
  }

  core::Prng dice_;
  Cluster subject_;
  Cluster reference_;
  std::string host_;  // Selects the host under test. Host 2 is its peer.
  std::uint64_t splits_ = 0;
};

std::string PartsRun::expand(std::string_view pattern, const KeyFamily& family, std::uint64_t key) {
  std::string text;
  for (std::size_t at = 0; at < pattern.size(); ++at) {
    const char sign = pattern[at];
    if (sign == '[') {
      const auto group = pattern.substr(at + 1, pattern.find(']') - at - 1);
      for (auto left = 1 + dice_.below(20); left > 0; --left) text += expand(group, family, key);
      at += group.size() + 1;
    } else if (sign == 'K' || sign == 'O') {
      text += family.letter + std::to_string(sign == 'K' ? key : 1 - key);
    } else if (sign == 'N' || sign == 'I') {
      if (sign == 'I' && dice_.below(2) == 0) text += '-';
      text += std::to_string(1 + dice_.below(sign == 'N' ? 25 : 10));
    } else if (sign == 'V') {
      text += std::to_string(dice_.below(3));
    } else {
      text += sign;
    }
  }
  return text;
}

PartsRun::Step PartsRun::make_step() {
  Step step{any_of(key_families)};
  for (auto left = dice_.below(2) == 0 ? 1 : 2 + dice_.below(4); left > 0; --left) {
    const auto kind = dice_.below(10);
    step.replaces |= kind < 3;
    const auto pattern = kind < 3   ? any_of(key_replacements)
                         : kind < 7 ? any_of(step.family.changes)
                         : kind < 8 ? any_of(key_extras)
                         : kind < 9 ? step.family.read
                                    : step.family.fill;
    step.commands += expand(pattern, step.family, dice_.below(2)) + "\n";
  }
  if (lines_of(step.commands).size() > 1) step.commands = "multi\n" + step.commands + "exec";
  // A marker can create a key or keep it alive, and so decides whether it has a TTL afterwards.
  step.allows_marker = !step.family.add_marker.empty() && dice_.below(3) > 0;
  step.reads = reads_of(step.family, !step.allows_marker);
  return step;
}

// One transaction that reads everything that a step can change.
std::string PartsRun::reads_of(const KeyFamily& family, bool with_ttls) {
  const auto one = std::string{family.read} + (with_ttls ? "\nexpiretime K\n" : "\n");
  return "multi\nget n\n" + expand(one, family, 0) + expand(one, family, 1) + "exec";
}

void PartsRun::send(Cluster& cluster, Client client, const std::string& commands) {
  trace("commands", commands);
  auto& target = *cluster.selected().process;
  target.disconnect(client);
  for (const auto& line : lines_of(commands)) target.send(client, line.as_command());
  cluster.settle();
}

std::string PartsRun::await(Cluster& cluster, Client client, const std::string& commands) {
  const auto& heard = cluster.selected().process->heard_by(client);
  const auto replies = lines_of(commands).size();
  for (int turns = 0; count_replies(heard) < replies; ++turns) {
    expect(turns < parts_turns_max, "a node answers", commands);
    cluster.pass(1);
  }
  return without_times(heard);
}

void PartsRun::step() {
  auto step = make_step();
  const auto fill = expand(step.family.fill, step.family, dice_.below(2));
  expect(ask(subject_, fill) == ask(reference_, fill), "parts do not change a reply", fill);
  subject_.pass(20);  // A power loss must not take back the earlier steps.
  const auto& reads = step.reads;
  const auto before = ask(reference_, reads);
  const auto reply = ask(reference_, step.commands);
  const auto after = ask(reference_, reads);

  direct("!cold " + std::to_string(dice_.below(3) * 5));
  send(subject_, writer, step.commands);
  for (int left = 5; left > 0 && !process().has_split_call; --left) subject_.pass(0);
  if (process().has_split_call) ++splits_;
  for (int turns = 0; process().has_split_call; ++turns) {
    expect(turns < parts_turns_max, "a split call ends", step.commands);
    disturb(step);
    subject_.pass(dice_.below(6));
  }
  if (step.has_writer) {
    const bool is_same = await(subject_, writer, step.commands) == reply;
    expect(is_same || step.has_marker, "parts do not change a reply", step.commands);
  }
  if (step.has_reader) {
    const bool is_whole = await(subject_, reader, reads) == after;
    expect(is_whole || step.has_marker, "a reader waits for the last part", step.commands);
  }
  if (step.has_marker) remove_marker(step);
  if (step.has_lost_power && ask(subject_, reads) == before) ask(subject_, step.commands);
  expect(ask(subject_, reads) == after, "all parts take effect, once each", step.commands);
  if (!step.has_marker) return;
  const auto persist = expand("persist K\npersist O", step.family, 0);
  ask(subject_, persist);
  ask(reference_, persist);
}

void PartsRun::disturb(Step& step) {
  const auto choice = dice_.below(30);
  if (choice < 2) {
    direct(choice == 0 ? "!crash" : "!restart");
    step.has_lost_power |= choice == 0;
    step.has_writer = step.has_reader = false;
  } else if (choice == 2) {
    process().disconnect(writer);
    step.has_writer = false;
  } else if (choice == 3) {
    direct("!stall 1");
    direct("!pass 1000");
    direct("!stall 0");
  } else if (choice < 10) {
    if (step.allows_marker && !step.has_marker) add_marker(step);
  } else if (choice < 15 && !std::exchange(step.has_reader, true)) {
    send(subject_, reader, step.reads);
  }
}

void PartsRun::add_marker(Step& step) {
  direct("!host 2");
  ask(subject_, expand(step.family.add_marker, step.family, dice_.below(2)));
  direct(host_);
  step.has_marker = true;
  subject_.pass(10);  // The peer syncs, and sends its rumour.
}

// The marker must not change which other elements a command takes. So without it, the keys must be
// those of the reference.
void PartsRun::remove_marker(const Step& step) {
  subject_.expect_convergence();
  const auto& family = step.family;
  const auto removed = ask(subject_, expand(family.remove_marker, family, 0) + "\n" +
                                         expand(family.remove_marker, family, 1));
  expect(removed.contains(":1") || step.replaces, "a peer's write survives", step.commands);
}

void PartsRun::finish() {
  subject_.heal();
  subject_.expect_convergence();
  direct("!pass 8000");  // Repaired stream entries show only after a comparison of roots.
  direct("!host 2");
  for (const auto& family : key_families) {
    const auto reads = reads_of(family, true);
    expect(ask(subject_, reads) == ask(reference_, reads), "peers get the same result", reads);
  }
  const auto damage = subject_.find_damage();
  expect(!damage, "parts do not damage the store", damage.value_or(""));
}

}

void fuzz_parts(std::string_view input) {
  auto steps_left = parts_steps_max;
  for (const auto& line : lines_of(input)) {
    const auto steps = std::min(line.number(1), steps_left);
    if (steps == 0) continue;
    steps_left -= steps;
    PartsRun run{line.number(0)};
    for (auto left = steps; left > 0; --left) run.step();
    run.finish();
    trace("split calls", std::to_string(run.splits()));
    expect(run.splits() > 0 || steps < parts_steps_max, "the steps reach commands in parts");
  }
}

}
