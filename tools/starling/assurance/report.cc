// report: what a node has seen, signed by it, and readable without it.

#include <string>

#include "api/json.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/files.h"
#include "tools/starling/format/report_file.h"

namespace starling::cli {
namespace {

struct Report {
  std::string file;  // For show and verify.
  std::string format = "text";
  Milliseconds period{};
  bool is_full = false;
};

constexpr std::size_t file_bytes_max = 64 * 1024 * 1024;

ReportFormat format_of(const Report& command, const Output& output) {
  if (output.is_json() || command.format == "json") return ReportFormat::json;
  return command.format == "html" ? ReportFormat::html : ReportFormat::text;
}

Outcome<Exit> verify_report_file(const Report& command, Context context) {
  auto& output = context.output;
  const auto file = STARLING_TRY(read_whole(command.file, file_bytes_max));
  const auto signer = verify_report(file);
  if (output.is_json()) {
    api::Json json{{"type", "report_verification"}, {"valid", signer.has_value()}};
    json["signer"] = signer ? api::Json(*signer) : api::Json();
    json["reason"] = signer ? "" : signer.error().what;
    output.line(json.dump());
  } else if (signer) {
    output.line("the report is intact; the SHA-256 of the signing key is " + *signer);
    output.note(
        "anyone can sign a report, so compare this key with the one in a report that you created "
        "on the node yourself");
  } else {
    output.line("do not trust this report: " + signer.error().what);
    if (!signer.error().remedy.empty()) output.next(signer.error().remedy);
  }
  return signer ? Exit::yes : Exit::no;
}

Outcome<Exit> show_report_file(const Report& command, Context context) {
  restrict_output_file();
  const auto file = STARLING_TRY(read_whole(command.file, file_bytes_max));
  const auto report = STARLING_TRY(find_report(file));
  if (const auto signer = verify_report(report_file(report, ReportFormat::json)); !signer) {
    context.output.note("do not trust this report: " + signer.error().what);
    return Exit::no;
  }
  context.output.bytes(report_file(report, format_of(command, context.output)));
  return Exit::yes;
}

Outcome<Exit> create_report(const Report& command, Context context) {
  restrict_output_file();
  const auto minutes = std::chrono::ceil<std::chrono::minutes>(command.period).count();
  // The node signs the result of the verification that ran on the same connection.
  auto client = STARLING_TRY(Client::connect(context.access));
  const auto is_sound =
      STARLING_TRY(command.is_full ? is_store_sound(client, context.output) : Outcome<bool>{true});
  std::vector<std::string> request{"STARLING", "REPORT", std::to_string(minutes)};
  if (command.is_full) request.emplace_back("FULL");
  const auto reply = STARLING_TRY(client.ask(request));
  const auto report = STARLING_TRY(find_report(reply.text));
  context.output.bytes(report_file(report, format_of(command, context.output)));
  return is_sound ? Exit::yes : Exit::no;
}

Command declare_report_create() {
  Command command{"create", "Write a signed report to standard output", R"(
  starling audit report create --period 1h
  starling audit report create --format html > monday.html  # a printable page
)"};
  auto& options = command.runs<Report>(create_report);
  auto& period = command.add("--period TIME", options.period, "How far to look back, up to 30d");
  period.default_value = "24h";
  period.duration_max = std::chrono::days{30};
  command.add("--full", options.is_full,
              "Verify the store first (exit 1 if it is damaged), and include anchors and decisions "
              "with their signatures");
  auto& format = command.add("--format FORMAT", options.format, "Output format");
  format.choices = {"text", "json", "html"};
  return command;
}

Command declare_report_verify() {
  Command command{"verify", "Verify the signature of a report, and show which key signed it", R"(
  starling audit report verify monday.html
  ssh edge-a starling audit report | starling audit report verify -  # learn edge-a's key

Works on any machine, without a running node. Exits with 1 if even one byte was changed.
)"};
  auto& options = command.runs<Report>(verify_report_file);
  command.add("FILE", options.file, "The report, or - for standard input");
  return command;
}

Command declare_report_show() {
  Command command{"show", "Print a saved report in another format", R"(
  starling audit report show monday.html --format json  # the signed data itself

Exits with 1 if the signature is invalid.
)"};
  auto& options = command.runs<Report>(show_report_file);
  command.add("FILE", options.file, "The report, or - for standard input");
  auto& format = command.add("--format FORMAT", options.format, "Output format");
  format.choices = {"text", "json", "html"};
  return command;
}

}

Command declare_report() {
  Command command{"report",
                  "Create or verify a signed report of specifications, violations and metrics", R"(
  starling audit report --format html > monday.html
  starling audit report verify monday.html

A report contains both the signed data and the readable text that is generated from it.
)"};
  command.subcommands = {declare_report_create(), declare_report_verify(), declare_report_show()};
  command.has_default = true;
  return command;
}

}
