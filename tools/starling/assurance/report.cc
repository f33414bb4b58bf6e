// report: what a node has seen, signed by it, and readable without it.

#include <string>

#include "tools/starling/commands/invocation.h"
#include "tools/starling/format/fields.h"
#include "tools/starling/format/files.h"

namespace starling::cli {
namespace {

constexpr std::size_t file_bytes_max = 64 * 1024 * 1024;

Outcome<Exit> verify(const std::string& file, Output& output) {
  const auto signer = verify_report(file);
  if (output.is_json()) {
    Json json{{"type", "report_verification"}, {"valid", signer.has_value()}};
    json["signer"] = signer ? Json(*signer) : Json();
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

}

Outcome<Exit> run(const Report& command, Context context) {
  const auto format = context.output.is_json() ? ReportFormat::json : command.format;
  if (command.action != Report::Action::make) {
    const auto file = read_whole(command.file, file_bytes_max);
    if (!file) return std::unexpected(file.error());
    if (command.action == Report::Action::verify) return verify(*file, context.output);
    const auto report = find_report(*file);
    if (!report) return std::unexpected(report.error());
    if (const auto signer = verify_report(report_file(*report, ReportFormat::json)); !signer) {
      context.output.note("do not trust this report: " + signer.error().what);
      return Exit::no;
    }
    context.output.bytes(report_file(*report, format));
    return Exit::yes;
  }
  const auto minutes = std::chrono::ceil<std::chrono::minutes>(command.period).count();
  // The node signs the result of the verification that ran on the same connection.
  auto client = Client::connect(context.access);
  if (!client) return std::unexpected(client.error());
  const auto is_sound =
      command.is_full ? is_store_sound(*client, context.output) : Outcome<bool>{true};
  if (!is_sound) return std::unexpected(is_sound.error());
  std::vector<std::string> request{"STARLING", "REPORT", std::to_string(minutes)};
  if (command.is_full) request.emplace_back("FULL");
  const auto reply = client->ask(request);
  if (!reply) return std::unexpected(reply.error());
  const auto report = find_report(reply->text);
  if (!report) return std::unexpected(report.error());
  context.output.bytes(report_file(*report, format));
  return *is_sound ? Exit::yes : Exit::no;
}

}
