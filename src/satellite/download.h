#pragma once
// The state that a satellite's comparisons and intakes share for the life of one link.

#include <algorithm>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <utility>

#include "diff/conversation.h"
#include "replica/replica.h"
#include "satellite/messages.h"
#include "satellite/scope.h"
#include "satellite/status.h"

namespace starling::satellite {

// What comparisons and polls have done, and what they have left to do.
struct Findings {
  // The satellite has kept records that the upstream lacks, made up to here. Once the upstream is
  // complete beyond them, another comparison can decide about them. Zero: there are none.
  core::Hlc kept_up_to{};
  Shortfall shortfall = Shortfall::none;
  std::uint64_t stored = 0;
  std::uint64_t removed = 0;

  void keep(core::Hlc made) { kept_up_to = std::max(kept_up_to, made); }
};

// Requires a Divide or Match.
Request request_of(diff::Body question);
// Returns diff::Declined for a reply that answers neither.
diff::Body answer_of(Reply::Body reply);

class Download {
 public:
  struct Callbacks {
    std::function<void(Request)> send;
    // The open batch removes this record. `was_visible`: clients may have been able to read it.
    std::function<void(const core::Bytes& key, bool was_visible)> on_removed;
    // It removes a write that the members may never have had, or have lost.
    std::function<void()> on_taken_back;
  };

  // The references must outlive this object.
  Download(replica::Replica& replica, diff::Host& host, std::shared_ptr<const Scope> scope,
           std::uint64_t salt, bool& is_merging, Callbacks callbacks);

  // These two send a request once no other is open. `take` returns whether the reply fits it.
  using Take = std::move_only_function<bool(Reply::Body)>;
  void send(Request request, Take take);
  template <typename Answer>
  void ask(Request request, std::move_only_function<bool(Answer)> take) {
    send(std::move(request), [take = std::move(take)](Reply::Body body) mutable {
      auto* const answer = std::get_if<Answer>(&body);
      return answer != nullptr && take(std::move(*answer));
    });
  }
  // Returns false if no request is open, or the reply does not fit it.
  bool on_reply(Reply::Body body);
  void on_removed(const core::Bytes& key, bool was_visible);
  void on_taken_back() { callbacks_.on_taken_back(); }

  replica::Replica& replica;
  const std::shared_ptr<const Scope> scope;
  bool& is_merging;  // A merge cannot be cancelled, so it may outlast this object.
  diff::Conversation conversation;
  // As of the last reply. Only up to `removable_up_to` may records be removed.
  core::Hlc horizon;
  core::Hlc removable_up_to;
  // A write that can return with its host is taken back only if `removable_up_to` has got here.
  core::Hlc take_back_from;
  bool replaces_shares = false;  // See Mirror::inherited_up_to_.
  Findings findings;
  // Some work has ended outside of a reply, so there is more to do in the next turn.
  bool is_awake = true;

 private:
  struct Asked {
    Request request;
    Take take;
  };

  void ask_for_diff(diff::Body question, std::move_only_function<void(diff::Message)> on_answer);

  Callbacks callbacks_;
  // The first one is open. The download and a diff each have at most one here.
  std::deque<Asked> asked_;
};

}
