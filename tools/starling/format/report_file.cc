#include "tools/starling/format/report_file.h"

#include <fmt/core.h>

#include <algorithm>
#include <optional>
#include <vector>

#include "api/json.h"
#include "api/report.h"
#include "text/encoding.h"
#include "tools/starling/format/signature.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

constexpr std::string_view data_begin = R"({"type":"report",)";
constexpr std::string_view signature_begin = R"({"type":"signature",)";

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

// A report shows a negative time or metric as zero.
std::uint64_t at_least_zero(std::int64_t number) {
  return number < 0 ? 0 : static_cast<std::uint64_t>(number);
}

std::string when(std::uint64_t ms) {
  return ms == 0 ? "–" : date_text(ms) + " " + clock_text(ms, false);
}
std::string when(std::int64_t ms) { return when(at_least_zero(ms)); }

// ---- rules and members --------------------------------------------------------------------------

Table specifications(const api::AuditReport& report) {
  Table table{
      "Specifications",
      {"SPECIFICATION", "VERSION", "STATE HERE", "SCORE", "LAST HOUR", "SHA-256 OF THE DOCUMENT"},
      {},
      "none"};
  for (const auto& one : report.specifications) {
    for (const auto& version : one.versions) {
      const bool is_followed = one.here && one.here->compliance.version == version.version;
      const bool is_refused = one.refused && one.refused->version == version.version;
      if (!is_followed && !is_refused) continue;
      table.rows.push_back(
          {escaped(one.id), std::to_string(version.version), is_followed ? "followed" : "rejected",
           is_followed ? score_text(one.here->compliance) : "–",
           is_followed ? share_text(one.here->hour) : "–", hash_text(version.text)});
    }
  }
  return table;
}

Table violations(const api::ReportedLog& log) {
  Table table{"Violations", {"FROM", "UNTIL", "SPECIFICATION", "CHECK", "EVIDENCE"}, {}, "none"};
  for (const auto& one : log.violations) {
    table.rows.push_back({when(one.from_ms),
                          one.until_ms      ? when(*one.until_ms)
                          : one.interrupted ? "the daemon stopped"
                                            : "ongoing",
                          escaped(one.specification), escaped(one.check), escaped(one.evidence)});
  }
  return table;
}

Table corrections(const api::AuditReport& report, const api::ReportedLog& log) {
  Table table{
      "Corrections", {"AT", "SPECIFICATION", "CHECK", "ACTION", "BEFORE", "AFTER"}, {}, "none"};
  for (const auto& act : log.corrections) {
    if (at_least_zero(act.at_ms) < at_least_zero(report.begin_ms)) continue;
    table.rows.push_back({when(act.at_ms), escaped(act.specification), escaped(act.check),
                          escaped(act.action) + (act.dry_run ? " (dry run)" : ""),
                          escaped(act.before), escaped(act.after)});
  }
  return table;
}

Table members(const api::AuditReport& report) {
  Table table{"Members", {"NAME", "ID", "STATE", "DATA", "VERSION", "LINK"}, {}, "none"};
  for (const auto& [member, version] : report.members) {
    table.rows.push_back({escaped(member.name), escaped(member.id), escaped(member.state.text),
                          member.self                           ? "this node"
                          : member.differs                      ? "differs"
                          : member.equal_at && !member.outdated ? "in sync"
                                                                : "not compared",
                          version.value_or("").empty() ? "?" : escaped(*version),
                          member.self ? "–"
                          : !member.linked
                              ? "none"
                              : escaped(member.key_exchange) + ", " + escaped(member.signature)});
  }
  return table;
}

// ---- the audit log ------------------------------------------------------------------------------

Table logged_hours(const api::ReportedLog& log) {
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
  const auto cell = [](const std::optional<std::int64_t>& metric, const auto& text_of) {
    return metric ? text_of(at_least_zero(*metric)) : "?";
  };
  for (const auto& one : log.hours) {
    table.rows.push_back({when(one.from_ms), cell(one.rules_score, score),
                          cell(one.members_alive, grouped), cell(one.members_equal, grouped),
                          cell(one.record_lag_p99, took), cell(one.clock_offset_max, took),
                          cell(one.conflicts, grouped), cell(one.peer_bytes_out, size_text)});
  }
  return table;
}

Table logged_gaps(const api::AuditReport& report, const api::ReportedLog& log) {
  constexpr std::uint64_t pause_ms_max = 5'000;
  Table table{"Gaps", {"FROM", "UNTIL", "MISSING"}, {}, "none"};
  auto known_ms = at_least_zero(report.begin_ms);
  const auto add_until = [&](std::uint64_t ms) {
    if (ms > known_ms + pause_ms_max)
      table.rows.push_back(
          {when(known_ms), when(ms),
           "metrics: the daemon was not running, or crashed before recording them"});
  };
  for (const auto& one : log.hours) {
    add_until(at_least_zero(one.from_ms));
    known_ms = std::max(known_ms, at_least_zero(one.until_ms));
  }
  add_until(at_least_zero(report.end_ms));
  const auto add_omitted = [&](const char* list, std::uint64_t rows) {
    if (rows == 0) return;
    table.rows.push_back(
        {when(report.begin_ms), "–",
         fmt::format("{} older {}, omitted to limit the size of the report", grouped(rows), list)});
  };
  add_omitted("violations", log.omitted.violations);
  add_omitted("corrections", log.omitted.corrections);
  add_omitted("events", log.omitted.events);
  add_omitted("hours", log.omitted.hours);
  return table;
}

Table logged_events(const api::ReportedLog& log) {
  Table table{"Events", {"AT", "EVENT"}, {}, "none"};
  for (const auto& one : log.events) table.rows.push_back({when(one.at_ms), escaped(one.text)});
  return table;
}

Sheet sheet_of(const api::Json& data) {
  const auto report = api::decode<api::AuditReport>(data).value_or(api::AuditReport{});
  const auto log = api::decode<api::ReportedLog>(data).value_or(api::ReportedLog{});
  const auto& node = report.node;
  Sheet sheet{fmt::format("Report for {}, {} to {} UTC", escaped(node.name), when(report.begin_ms),
                          when(report.end_ms)),
              {fmt::format("Node {} has been running starling {} since {}.", escaped(node.id),
                           escaped(node.version), when(node.started_ms))},
              {specifications(report), violations(log), corrections(report, log), members(report),
               logged_events(log), logged_hours(log), logged_gaps(report, log)}};
  for (const auto& line : report.assurance)
    sheet.facts.push_back(fmt::format("{}: {}.", escaped(line.label), escaped(line.text)));
  if (const auto& verified = log.verification) {
    sheet.facts.push_back(fmt::format("Verified {}: {}.",
                                      plural(verified->records, "record", "records"),
                                      verified->sound ? "intact" : "damaged"));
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
  for (const auto& text : row) html += fmt::format("<{0}>{1}</{0}>", cell, html_of(text));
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
  const auto line =
      api::parse<api::ReportSignature>(report.signature).value_or(api::ReportSignature{});
  const auto public_key = text::from_base64(line.public_key);
  const auto bytes = text::from_base64(line.signature);
  if (!public_key || !bytes || !is_signed_by(*public_key, report.data, api::report_use, *bytes)) {
    return failure("its signature does not match its data, so one of them was changed");
  }
  // The line could say the same in other words.
  const api::ReportSignature again{.public_key = text::to_base64(*public_key),
                                   .signature = text::to_base64(*bytes)};
  if (api::to_line(again) != report.signature) return failure("its signature line was changed");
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
  const auto sheet = sheet_of(api::parse_json(report.data));
  if (format == ReportFormat::html) {
    return fmt::format("{}<script type=\"application/json\">\n{}</script>\n", as_html(sheet),
                       lines);
  }
  return as_text(sheet) +
         "\nThe data signed by the node follows. To verify this file, run: starling audit report "
         "verify FILE\n" +
         lines;
}

Outcome<std::string> verify_report(std::string_view file) {
  const auto report = STARLING_TRY(find_report(file));
  const auto signer = STARLING_TRY(signer_of(report));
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
