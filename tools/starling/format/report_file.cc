#include "tools/starling/format/report_file.h"

#include <algorithm>
#include <optional>
#include <vector>

#include "text/encoding.h"
#include "tools/starling/format/fields.h"
#include "tools/starling/format/signature.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

constexpr std::string_view data_begin = R"({"type":"report",)";
constexpr std::string_view signature_begin = R"({"type":"signature",)";
constexpr std::string_view signed_for = "starling/report/v1";

using Row = std::vector<std::string>;

struct Table {
  std::string title;
  Row header;
  std::vector<Row> rows;
  std::string instead;  // If there are no rows.
};

struct Sheet {
  std::string title;
  std::vector<std::string> facts;
  std::vector<Table> tables;
};

std::string words(const Json& object, const char* name) {
  return escaped(text_field(object, name));
}

std::string when(std::uint64_t ms) {
  return ms == 0 ? "–" : date_text(ms) + " " + clock_text(ms, false);
}
std::string when(const Json& object, const char* name) { return when(number_field(object, name)); }

// ---- rules and members --------------------------------------------------------------------------

Table specifications(const Json& report) {
  Table table{
      "Specifications",
      {"SPECIFICATION", "VERSION", "STATE HERE", "SCORE", "LAST HOUR", "SHA-256 OF THE DOCUMENT"},
      {},
      "none"};
  for (const auto& one : part(report, "specifications")) {
    const auto& here = part(one, "here");
    const auto& refused = part(part(one, "refused"), "version");
    for (const auto& version : part(one, "versions")) {
      const auto& number = part(version, "version");
      const bool is_followed = number.is_number() && number == part(here, "version");
      const bool is_refused = number.is_number() && number == refused;
      if (!is_followed && !is_refused) continue;
      table.rows.push_back({words(one, "id"), number.dump(), is_followed ? "followed" : "rejected",
                            is_followed ? score_text(here) : "–",
                            is_followed ? share_text(part(here, "hour")) : "–",
                            hash_text(text_field(version, "text"))});
    }
  }
  return table;
}

Table violations(const Json& report) {
  Table table{"Violations", {"FROM", "UNTIL", "SPECIFICATION", "CHECK", "EVIDENCE"}, {}, "none"};
  for (const auto& one : part(report, "violations")) {
    table.rows.push_back({when(one, "from_ms"),
                          part(one, "until_ms").is_number() ? when(one, "until_ms")
                          : is_true(one, "interrupted")     ? "the daemon stopped"
                                                            : "ongoing",
                          words(one, "specification"), words(one, "check"),
                          words(one, "evidence")});
  }
  return table;
}

Table corrections(const Json& report) {
  Table table{
      "Corrections", {"AT", "SPECIFICATION", "CHECK", "ACTION", "BEFORE", "AFTER"}, {}, "none"};
  for (const auto& act : part(report, "corrections")) {
    if (number_field(act, "at_ms") < number_field(report, "begin_ms")) continue;
    table.rows.push_back({when(act, "at_ms"), words(act, "specification"), words(act, "check"),
                          words(act, "action") + (is_true(act, "dry_run") ? " (dry run)" : ""),
                          words(act, "before"), words(act, "after")});
  }
  return table;
}

Table members(const Json& report) {
  Table table{"Members", {"NAME", "ID", "STATE", "DATA", "VERSION", "LINK"}, {}, "none"};
  for (const auto& member : part(report, "members")) {
    const bool is_self = is_true(member, "self");
    const auto version = words(member, "version");
    const auto link = words(member, "key_exchange");
    table.rows.push_back({words(member, "name"), words(member, "id"), words(member, "state"),
                          is_self                      ? "this node"
                          : is_true(member, "differs") ? "differs"
                          : part(member, "equal_at").is_number() && !is_true(member, "outdated")
                              ? "in sync"
                              : "not compared",
                          version.empty() ? "?" : version,
                          is_self                      ? "–"
                          : !is_true(member, "linked") ? "none"
                                                       : link + ", " + words(member, "signature")});
  }
  return table;
}

// ---- the audit log ------------------------------------------------------------------------------

Table logged_hours(const Json& report) {
  Table table{
      "Hourly summary (UTC): worst values, with totals for lost writes and traffic",
      {"FROM", "SCORE", "ALIVE", "IN SYNC", "LAG P99", "CLOCK OFFSET", "LOST WRITES", "SENT"},
      {},
      "no metrics"};
  const auto score = [](std::uint64_t value) {
    return share_text(static_cast<double>(value) / 1000);
  };
  const auto took = [](std::uint64_t ms) {
    constexpr std::uint64_t ms_max = 1'000'000'000'000'000;  // The file may be forged.
    return took_text(Milliseconds{std::min(ms, ms_max)});
  };
  for (const auto& one : part(report, "hours")) {
    const auto cell = [&](const char* name, const auto& text_of) {
      return one.contains(name) ? text_of(number_field(one, name)) : "?";
    };
    table.rows.push_back({when(one, "from_ms"), cell("rules_score", score),
                          cell("members_alive", grouped), cell("members_equal", grouped),
                          cell("record_lag_p99", took), cell("clock_offset_max", took),
                          cell("conflicts", grouped), cell("peer_bytes_out", size_text)});
  }
  return table;
}

Table logged_gaps(const Json& report) {
  constexpr std::uint64_t pause_ms_max = 5'000;
  Table table{"Gaps", {"FROM", "UNTIL", "MISSING"}, {}, "none"};
  auto known_ms = number_field(report, "begin_ms");
  const auto add_until = [&](std::uint64_t ms) {
    if (ms > known_ms + pause_ms_max)
      table.rows.push_back(
          {when(known_ms), when(ms),
           "metrics: the daemon was not running, or crashed before recording them"});
  };
  for (const auto& one : part(report, "hours")) {
    add_until(number_field(one, "from_ms"));
    known_ms = std::max(known_ms, number_field(one, "until_ms"));
  }
  add_until(number_field(report, "end_ms"));
  for (const auto* list : {"violations", "corrections", "events", "hours"}) {
    if (const auto omitted = number_field(part(report, "omitted"), list); omitted > 0)
      table.rows.push_back(
          {when(report, "begin_ms"), "–",
           grouped(omitted) + " older " + list + ", omitted to limit the size of the report"});
  }
  return table;
}

Table logged_events(const Json& report) {
  Table table{"Events", {"AT", "EVENT"}, {}, "none"};
  for (const auto& one : part(report, "events"))
    table.rows.push_back({when(one, "at_ms"), words(one, "text")});
  return table;
}

Sheet sheet_of(const Json& report) {
  const auto& node = part(report, "node");
  Sheet sheet{"Report for " + words(node, "name") + ", " + when(report, "begin_ms") + " to " +
                  when(report, "end_ms") + " UTC",
              {"Node " + words(node, "id") + " has been running starling " +
               words(node, "version") + " since " + when(node, "started_ms") + "."},
              {specifications(report), violations(report), corrections(report), members(report),
               logged_events(report), logged_hours(report), logged_gaps(report)}};
  for (const auto& line : part(report, "assurance"))
    sheet.facts.push_back(words(line, "label") + ": " + words(line, "text") + ".");
  if (const auto& verified = part(report, "verification"); verified.is_object()) {
    sheet.facts.push_back("Verified " +
                          plural(number_field(verified, "records"), "record", "records") +
                          (is_true(verified, "sound") ? ": intact." : ": damaged."));
  }
  return sheet;
}

// ---- formats ------------------------------------------------------------------------------------

std::string as_text(const Sheet& sheet) {
  auto text = sheet.title + "\n";
  for (const auto& fact : sheet.facts) text += fact + "\n";
  for (const auto& [title, header, rows, instead] : sheet.tables) {
    text += "\n" + title + "\n";
    if (rows.empty()) {
      text += "  " + instead + "\n";
      continue;
    }
    for (const auto& line : aligned(header, rows)) text += "  " + line + "\n";
  }
  return text;
}

std::string html_of(std::string_view text) {
  std::string html;
  for (const char letter : text) {
    if (letter == '<') {
      html += "&lt;";
    } else if (letter == '&') {
      html += "&amp;";
    } else {
      html += letter;
    }
  }
  return html;
}

std::string html_row(const Row& row, const char* cell) {
  std::string html = "<tr>";
  for (const auto& text : row) {
    html.append("<")
        .append(cell)
        .append(">")
        .append(html_of(text))
        .append("</")
        .append(cell)
        .append(">");
  }
  return html + "</tr>\n";
}

constexpr auto page_style = R"(
  :root { color-scheme: light dark; font: 15px/1.45 system-ui, sans-serif; }
  body { max-width: 75rem; margin: 2rem auto; padding: 0 1rem; }
  h1 { font-size: 1.3rem; } h2 { font-size: 1.05rem; margin-top: 2rem; }
  div { overflow-x: auto; }
  table { border-collapse: collapse; font-variant-numeric: tabular-nums; }
  th, td { text-align: left; padding: .25rem 1rem .25rem 0; border-bottom: 1px solid #8884; vertical-align: top; }
  td:not(:last-child) { white-space: nowrap; }
  td:last-child { overflow-wrap: anywhere; }
  @page { size: A4 landscape; margin: 12mm; }
  @media print {
    :root { font-size: 9pt; color-scheme: light; } body { margin: 0; max-width: none; }
    h2 { break-after: avoid; } tr { break-inside: avoid; } thead { display: table-header-group; }
  }
)";

std::string as_html(const Sheet& sheet) {
  const auto title = html_of(sheet.title);
  auto html =
      "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n"
      "<meta name=\"viewport\" content=\"width=device-width\">\n<title>" +
      title + "</title>\n<style>" + page_style + "</style>\n<h1>" + title + "</h1>\n";
  for (const auto& fact : sheet.facts) html += "<p>" + html_of(fact) + "</p>\n";
  for (const auto& [heading, header, rows, instead] : sheet.tables) {
    html += "<h2>" + html_of(heading) + "</h2>\n";
    if (rows.empty()) {
      html += "<p>" + html_of(instead) + "</p>\n";
      continue;
    }
    html += "<div><table>\n<thead>" + html_row(header, "th") + "</thead>\n";
    for (const auto& row : rows) html += html_row(row, "td");
    html += "</table></div>\n";
  }
  return html;
}

// The line that begins at `at`.
std::string line_at(std::string_view text, std::size_t at) {
  return std::string{text.substr(at, std::min(text.find('\n', at), text.size()) - at)};
}

// The hash of the key that has signed the report.
Outcome<std::string> signer_of(const SignedReport& report) {
  if (report.signature.empty()) {
    return failure("its signature is missing because the file was truncated");
  }
  const auto signature = parse_json(report.signature);
  const auto public_key = text::from_base64(text_field(signature, "public_key"));
  const auto bytes = text::from_base64(text_field(signature, "signature"));
  if (!public_key || !bytes || !is_signed_by(*public_key, report.data, signed_for, *bytes)) {
    return failure("its signature does not match its data, so one of them was changed");
  }
  // The line could say the same in other words.
  const Json again{{"type", "signature"},
                   {"algorithm", "ML-DSA-65"},
                   {"use", signed_for},
                   {"public_key", text::to_base64(*public_key)},
                   {"signature", text::to_base64(*bytes)}};
  if (again.dump() != report.signature) return failure("its signature line was changed");
  return hash_text(*public_key);
}

}

Outcome<SignedReport> find_report(std::string_view text) {
  for (std::size_t at = 0; at < text.size();
       at = std::min(text.find('\n', at), text.size() - 1) + 1) {
    if (!text.substr(at).starts_with(data_begin)) continue;
    SignedReport report{line_at(text, at), ""};
    const auto next = at + report.data.size() + 1;
    if (next < text.size() && text.substr(next).starts_with(signature_begin)) {
      report.signature = line_at(text, next);
    }
    return report;
  }
  return failure("the file does not contain a report", "starling audit report > report.txt");
}

std::string report_file(const SignedReport& report, ReportFormat format) {
  const auto lines = report.data + "\n" + (report.signature.empty() ? "" : report.signature + "\n");
  if (format == ReportFormat::json) return lines;
  const auto sheet = sheet_of(parse_json(report.data));
  if (format == ReportFormat::html) {
    return as_html(sheet) + "<script type=\"application/json\">\n" + lines + "</script>\n";
  }
  return as_text(sheet) +
         "\nThe data signed by the node follows. To verify this file, run: starling audit report "
         "verify FILE\n" +
         lines;
}

Outcome<std::string> verify_report(std::string_view file) {
  const auto report = STARLING_TRY(find_report(file));
  auto signer = signer_of(report);
  if (!signer) return signer;
  const auto format = file.starts_with(data_begin) ? ReportFormat::json
                      : file.starts_with("<")      ? ReportFormat::html
                                                   : ReportFormat::text;
  if (report_file(report, format) == file) return signer;
  return failure(
      "the text does not match the signed data: it was changed, or was written by another version "
      "of starling",
      "starling audit report show FILE   (regenerates the text from the signed data)");
}

}
