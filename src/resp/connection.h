#pragma once
// Protocol handling for one client, independent of its socket. Commands run in arrival order, and
// replies are sent in the same order.
//
//   receive ─▶ parser ─▶ execute ─▶ slot ──answered──▶ output
//                 ▲         │ submits to the node, then continues with the next command, unless
//                 └─────────┘ this one blocks the connection or too much output waits
//
// Each unanswered command has a slot in a queue, and replies are sent from the front. A command
// blocks the connection while its records are read from disk; an operation blocks it until done.
// Later commands then wait, but earlier replies are still sent. A command that is waiting for a key
// (dispatch/waiters.h) has no slot, so pushed messages can overtake it.

#include <chrono>
#include <cstdint>
#include <deque>
#include <memory>
#include <string>

#include "resp/dispatch/command.h"
#include "resp/dispatch/service.h"
#include "resp/dispatch/session.h"
#include "resp/limits.h"
#include "resp/protocol/resp_parser.h"

namespace starling::resp {

class Connection {
 public:
  Connection(Service& service, Via via, std::string peer, std::string local);
  ~Connection();
  Connection(const Connection&) = delete;

  // Executes as many commands from `bytes` as the limits allow. Any remaining input is buffered,
  // and wants_input() becomes false.
  void receive(core::BytesView bytes);
  // The node's answer to a call of this connection.
  void on_reply(std::uint64_t ticket, node::LocalReply answer);
  // Processes the input that receive() buffered. can_resume() says whether there is work to do.
  void resume();
  bool can_resume() const {
    return may_ask() || (!backlog_.empty() && can_execute() && !needs_reservation());
  }

  // While this is false, do not read from the socket, because the input would only be buffered. A
  // client that is waiting for a key is still read, so that a disconnect is noticed immediately.
  bool wants_input() const {
    return backlog_.empty() && (can_execute() || waits_for_key()) && !is_short_of_memory();
  }
  bool waits_for_key() const { return waiter_ != nullptr; }
  // Retries or finishes the blocked command. Call when Waiters::take_due() returns this client.
  void serve_waiter();
  // True if this client is only waiting for other clients to release memory.
  bool is_held_up() const;
  // This client will free memory without needing more first.
  bool will_free_memory() const {
    return ((awaits_argument() || reservation_.may_read()) && !is_short_of_memory()) ||
           output_bytes() > 0 || (has_calls_out() && !needs_memory_to_ask());
  }
  // True while a large argument is being received or is waiting for memory.
  bool awaits_argument() const { return parser_.bytes_to_come() > limits::client_free_bytes; }
  // Call it each second.
  void on_tick();
  // The replies that are ready to be sent.
  core::Bytes take_output();
  // True if finished replies are waiting for their writes to become safe. take_output() returns
  // them after the next node::AnswersDue.
  bool awaits_safety() const { return !slots_.empty() && slots_.front().turn != 0; }
  // Replaces the replies that were waiting for this turn with errors.
  void on_unconfirmed(const node::AnswersDue& due);
  // How much of the output taken so far still waits in the socket's queue. It counts as output of
  // this connection.
  void set_undelivered(std::size_t bytes);
  // Queues an unsolicited message after the replies to all commands received so far.
  void push(core::BytesView message);
  // All subscribers wait until this client has read more.
  bool holds_up_messages() const { return output_bytes() > limits::publications_unread_max; }
  // This client has published, and too many messages wait for their subscribers.
  bool awaits_subscribers() const {
    const auto* const last = session_.last_command;
    return last != nullptr && last->has(flag_publishes) && service_.subscriptions.is_full();
  }
  // Recalculates this connection's memory usage. Call again after memory is freed, so that a
  // pending large argument can reserve it. With `is_last_resort`, the argument may also use the
  // memory set aside for replies.
  void update_account(bool is_last_resort = false);
  // Every command is answered, and the socket is to be closed once the output is delivered.
  bool is_finished() const {
    return slots_.empty() && !waiter_ &&
           (session_.is_closing || (has_input_ended_ && backlog_.empty()));
  }
  // The client will send nothing more. All of its commands still run, until one waits for a key.
  void end_input();
  // Executes no further command; is_finished() turns true when all running ones are answered.
  void finish();
  // Applies the user's current permissions after a reload. If this returns false, the connection
  // executes no more commands and must be closed.
  bool renew_user();
  // The ticket of the command that holds up all later ones; 0: none.
  std::uint64_t blocked_by() const { return blocked_by_; }
  // That command may take very long, or wait for other members. Otherwise it reads or writes keys.
  bool may_block_for_long() const {
    return operation_ != nullptr && !session_.last_command->has(flag_slices);
  }
  // Whether the node still owes an answer.
  bool has_calls_out() const;
  // More output waits than one client may have; the connection must be closed.
  bool is_overflowing() const;

  const Session& session() const { return session_; }

 private:
  struct Slot {
    std::uint64_t ticket;
    core::Bytes bytes;
    bool is_done = false;
    bool is_muted = false;
    node::Ack ack = node::Ack::fast;  // The mode of the call that this slot waits for.
    // If `turn` is not 0, `bytes` has this many whole answers. They may leave when the answers of
    // that turn and `ack` are due (node::AnswersDue).
    std::uint32_t answers = 0;
    std::uint64_t turn = 0;
  };
  bool can_execute() const;
  // Whether the operation's next call can be submitted now (see waits_for_peers).
  bool may_ask() const {
    return must_ask_ && !needs_memory_to_ask() &&
           (slots_.front().ticket == blocked_by_ || !operation_->waits_for_peers());
  }
  // True if the operation cannot start because there is no memory for its results. A running
  // operation is never paused, because it frees memory only when it finishes.
  bool needs_memory_to_ask() const;
  void ask();
  // There was no memory to reserve for a large argument or a long command, so nothing more is read.
  bool is_short_of_memory() const { return needs_memory_for_argument() || needs_reservation(); }
  bool needs_memory_for_argument() const {
    return awaits_argument() && !parser_.has_reserved_argument();
  }
  bool needs_reservation() const { return !reservation_.may_read() && parser_.is_long(); }
  // `held`: what this connection holds now.
  void reserve(std::size_t held);
  void release_if_done();
  std::size_t output_bytes() const;
  bool has_memory_for_output() const;
  // See Session::answer_bytes.
  std::size_t answer_bytes() const;
  ParserLimits parser_limits() const;
  void consume(core::BytesView& bytes);
  void execute_all(core::BytesView& bytes);
  // Attributes the time since `command_began_` to `untimed_`.
  void count_time();
  bool prefetch_next(core::BytesView& ahead);
  const Command* command_called(core::BytesView name) const;
  void keep(core::BytesView bytes);

  // Called for every command that arrives, whether it can run or not.
  void note_command();
  void execute(Arguments arguments);
  const Command* resolve(const Arguments& arguments, std::string& error);
  void refuse_unresolved(const Command* command, const Arguments& arguments, std::string error);
  void reject(const Command* command, core::BytesView error);
  // `bytes`: the memory that the command needs from now until it has run.
  void queue(Request request, std::size_t bytes);
  // May move the request to a call that waits.
  void dispatch(Request& request);
  void count_reply(const Command& command, core::BytesView reply);
  std::size_t take_work_cost();
  // The largest answer that a command may give now. A larger answer needs a call to the node, which
  // waits until there is memory for it.
  std::size_t reply_bytes_now() const;
  bool must_wait_for_memory(ports::Want want) const;
  // These give the call to the node. They answer the command, or block the connection until the
  // node does.
  void run_command(Request& request, const Caller& caller);
  void run_call(node::LocalCall call, const Caller& caller);
  void run_waiter();
  // Handles the result of the waiter's call (null if it was refused). Returns true if the command
  // remains blocked.
  bool keeps_waiting(const node::Answer* answer);
  void drop_waiter();
  void block_for(node::LocalCall& call, const Caller& caller);
  void note_written(const node::Answer& answer);
  // `ack`: as the call was given to the node.
  void answer_when_due(const node::Ran& ran, node::Ack ack, core::Bytes bytes);
  // The keys of the commands that follow the present one, as far as they have arrived.
  std::vector<core::Bytes> keys_ahead();
  void begin(std::unique_ptr<Operation> operation, std::uint64_t ticket);

  Slot& open_slot(std::uint64_t ticket);
  void answer(core::Bytes bytes);
  void fill(Slot& slot, core::Bytes bytes, bool is_done);
  bool is_answered(const Slot& slot) const;
  void deliver();
  bool is_muted() const;

  Service& service_;
  Session session_;
  RespParser parser_;
  core::Bytes backlog_;  // Received, and not parsed yet from `consumed_` on.
  std::size_t consumed_ = 0;
  Reservation reservation_{service_.reservations};
  core::BytesView behind_;  // While a command executes: what has arrived behind it.
  // How many of the next commands the last keys_ahead() has covered.
  std::size_t commands_ahead_ = 0;
  std::deque<Slot> slots_;  // Commands not answered yet, in order, by rising ticket.
  core::Bytes output_;
  std::unique_ptr<Operation> operation_;  // Belongs to the slot of `blocked_by_`.
  bool must_ask_ = false;                 // The operation's next call waits for resume().
  std::shared_ptr<Waiter> waiter_;        // Shared with its call.
  bool has_asked_ = false;
  std::uint64_t blocked_by_ = 0;  // Ticket of the command that blocks; 0: none.
  bool skips_reply_ = false;      // The previous command was CLIENT REPLY SKIP.
  bool has_input_ended_ = false;
  std::size_t filled_ = 0;  // Bytes in slots.
  std::size_t undelivered_ = 0;
  std::size_t running_bytes_ = 0;  // The size of the blocking command's arguments.
  std::chrono::steady_clock::time_point command_began_;  // When the last timed command ended.
  const Command* untimed_ = nullptr;                     // Has run since then, perhaps many times.
  TurnShares::Used used_;
};

}
