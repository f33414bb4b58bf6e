// STARLING VERIFY cursor [PREFIX p] [REPAIR]: reads and checks the stored records, in steps like
// SCAN. The reply is one JSON object; its cursor is 0 at the end. Each step takes the same PREFIX.

#include <utility>

#include "reports/json.h"
#include "resp/dispatch/commands.h"
#include "resp/dispatch/operations.h"
#include "resp/protocol/argument_reader.h"
#include "resp/protocol/numbers.h"
#include "resp/protocol/texts.h"

namespace starling::resp::commands {
namespace {

class VerifyOperation final : public AskingOperation {
 public:
  // `keys`: what the whole check is about. `range`: what is left of its present stage.
  VerifyOperation(Caller caller, core::Range keys, core::Range range, std::uint64_t cursor,
                  bool repairs)
      : AskingOperation{caller},
        verification_{caller.session.verification},
        cursor_{cursor},
        keys_{std::move(keys)},
        range_{std::move(range)},
        repairs_{repairs} {}

  void ask() override { service_.world.submit(node::LocalVerify{reply_to_, range_, repairs_}); }

  std::size_t held_bytes() const override { return sizeof *this; }

  Step on_reply(node::LocalReply answer, Reply& reply) override {
    const auto* found = std::get_if<node::Verified>(&answer);
    if (found == nullptr) return fail(reply, failure_of(answer));
    const auto rest = found->rest.is_empty() ? next_stage() : found->rest;
    const auto cursor = rest.is_empty() ? 0 : service_.cursors.remember(rest);
    if (keys_ == core::all_keys()) add_up(*found, cursor);
    reply.bulk(reports::verified_json(*found, cursor));
    return Step::done;
  }

 private:
  // The node signs these totals, so a client must not be able to skip a step.
  void add_up(const node::Verified& step, std::uint64_t next) {
    if (cursor_ == 0) verification_.emplace();
    if (!verification_ || verification_->cursor != cursor_) return;
    using node::Verified;
    for (const auto count :
         {&Verified::leaves, &Verified::leaves_wrong, &Verified::records, &Verified::bytes,
          &Verified::corrupt, &Verified::counts, &Verified::counts_wrong}) {
      verification_->totals.*count += step.*count;
    }
    verification_->cursor = next;
    verification_->at = service_.world.now().wall;
  }

  // After the base records of the keys come their elements, then their key metadata.
  core::Range next_stage() const {
    const auto status = service_.world.status();
    const bool has_elements = status.live_records[core::elements] + status.metadata_entries > 0;
    if (!has_elements || core::is_derived(range_.begin)) return {};
    if (keys_ == core::all_keys()) return core::metadata_of(core::all_databases());
    return range_.end == keys_.end ? core::elements_of(keys_) : core::metadata_of(keys_);
  }

  std::optional<Verification>& verification_;
  const std::uint64_t cursor_;
  const core::Range keys_;
  const core::Range range_;
  const bool repairs_;
};

}

std::unique_ptr<Operation> starling_verify(Caller caller, Request& request, Reply& reply) {
  ArgumentReader in{request.arguments, 3};
  auto keys = core::all_keys();
  bool repairs = false;
  while (in.has_more()) {
    if (in.accept_flag("repair", repairs)) continue;
    in.require(in.accept("prefix"));
    keys = core::range_of_prefix(in.key(), request.database);
  }
  if (in.has_failed()) return refuse(reply, in.error());
  const auto cursor = parse_unsigned(request.arguments[2]);
  if (!cursor) return refuse(reply, texts::invalid_cursor);
  const auto rest = *cursor == 0 ? keys : caller.service.cursors.find(*cursor);
  if (!rest) return refuse(reply, texts::invalid_cursor);
  return std::make_unique<VerifyOperation>(caller, std::move(keys), *rest, *cursor, repairs);
}

Rows verify_rows() {
  return {
      {"starling|verify", -3, flag_admin | flags_steps | flag_loading, no_keys, "starling", "0.1.0",
       "Checks the stored records one batch at a time: CURSOR [PREFIX p] [REPAIR].",
       starling_verify},
  };
}

}
