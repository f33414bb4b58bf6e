// verify: lets the node check its stored records and its Merkle tree, one range at a time, and adds
// up the results.

#include <chrono>

#include "api/json.h"
#include "api/status.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Verify {
  std::string prefix;
  bool repairs = false;
};

Outcome<api::Verified> verify(const Verify& command, Client& client, Output& output) {
  const auto leaves = STARLING_TRY(call<api::Status>(client, {"STARLING", "STATUS"})).leaves;
  api::Verified all;
  std::string cursor = "0";
  do {
    std::vector<std::string> words{"STARLING", "VERIFY", cursor};
    if (!command.prefix.empty()) words.insert(words.end(), {"PREFIX", command.prefix});
    if (command.repairs) words.emplace_back("REPAIR");
    const auto reply = STARLING_TRY(client.ask(words));
    const auto piece = api::parse<api::Verified>(reply.text);
    if (!piece) return failure("cannot parse the node's reply to STARLING VERIFY");
    all.leaves += piece->leaves;
    all.leaves_wrong += piece->leaves_wrong;
    all.records += piece->records;
    all.bytes += piece->bytes;
    all.corrupt += piece->corrupt;
    all.counts += piece->counts;
    all.counts_wrong += piece->counts_wrong;
    cursor = piece->cursor;
    const auto of_all = command.prefix.empty() ? " of " + grouped(leaves) : std::string{};
    output.progress(grouped(all.leaves) + of_all + " key ranges, " + size_text(all.bytes));
  } while (!cursor.empty() && cursor != "0");
  output.end_progress();
  return all;
}

void report(const api::Verified& all, const Verify& command, Milliseconds took, Output& output) {
  output.line(output.painted(all.is_intact() ? Paint::good : Paint::bad,
                             all.is_intact() ? "intact" : "damaged") +
              ": " + plural(all.records, "record", "records") + " in " +
              plural(all.leaves, "key range", "key ranges") + ", " + size_text(all.bytes) + ", " +
              took_text(took));
  if (all.corrupt > 0) {
    output.line(" !  " + plural(all.corrupt, "record", "records") +
                " corrupt, and treated as missing until a peer sends a good copy");
  }
  if (all.leaves_wrong > 0) {
    output.line(" !  " + plural(all.leaves_wrong, "key range", "key ranges") +
                " had a hash that did not match the records" +
                (command.repairs ? "; recomputed" : ""));
  }
  if (all.counts_wrong > 0) {
    output.line(" !  " + plural(all.counts_wrong, "key", "keys") +
                " had an incorrect element count" + (command.repairs ? "; recounted" : ""));
  }
  if (all.corrupt > 0) output.next("starling check --within 30s");
  if (all.leaves_wrong + all.counts_wrong > 0 && !command.repairs)
    output.next("starling node verify --repair");
}

Outcome<Exit> run(const Verify& command, Context context) {
  auto client = STARLING_TRY(Client::connect(context.access));
  const auto start = std::chrono::steady_clock::now();
  const auto all = STARLING_TRY(verify(command, client, context.output));
  const auto took =
      std::chrono::duration_cast<Milliseconds>(std::chrono::steady_clock::now() - start);
  if (context.output.is_json()) {
    context.output.line(api::dump({{"type", "verify"},
                                   {"intact", all.is_intact()},
                                   {"leaves", all.leaves},
                                   {"leaves_wrong", all.leaves_wrong},
                                   {"records", all.records},
                                   {"bytes", all.bytes},
                                   {"corrupt", all.corrupt},
                                   {"counts", all.counts},
                                   {"counts_wrong", all.counts_wrong},
                                   {"took_ms", took.count()}}));
  } else {
    report(all, command, took, context.output);
  }
  return all.is_intact() ? Exit::yes : Exit::no;
}

}

Outcome<bool> is_store_sound(Client& client, Output& output) {
  const auto all = STARLING_TRY(verify(Verify{}, client, output));
  output.note("verified " + plural(all.records, "record", "records") +
              (all.is_intact() ? ": intact" : ": damaged; see starling node verify"));
  return all.is_intact();
}

Command declare_verify() {
  Command command{"verify", "Scan the data on this node's disk for corruption", R"(
  starling node verify
  starling node verify --prefix cfg: --json
  starling node verify --repair

Checks every value against its hash and the Merkle tree against the records, and recounts the
elements of each hash, set and sorted set. A corrupt record is treated as missing until a peer
sends it again. Exits with 1 if anything is wrong.

This reads only the local store. To compare members with each other, use starling check.
)"};
  auto& options = command.runs<Verify>(run);
  command.add("--prefix PREFIX", options.prefix, "Only keys with this prefix");
  command.add("--repair", options.repairs,
              "Recompute tree leaves and counts that do not match their records");
  return command;
}

}
