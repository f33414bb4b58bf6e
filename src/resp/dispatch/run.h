#pragma once
// Converts a request into a node call, which consists of a list of keys and a body to run.

#include <functional>
#include <memory>
#include <vector>

#include "resp/dispatch/command.h"

namespace starling::resp {

// The error text when an argument of the request is too large; else empty.
std::string size_error(const Request& request);

std::size_t count_keys(const Request& request);
// The encoded key of a command that names exactly one, else null. It lies in `memory`.
const core::Bytes* only_key(const Request& request, core::Bytes& memory);
// Appends the keys that a request names, encoded.
void add_keys(const Request& request, std::vector<core::Bytes>& keys);
// Sorts the keys and removes duplicates. Returns how many.
std::size_t make_unique(std::vector<core::Bytes>& keys);

// Reserves memory for the answer to a call of this client: see node::LocalCall::may_hold.
// `repeats`: how often the answer may have the same value.
std::function<bool(std::size_t bytes)> memory_reserver(Service& service, node::ClientId client,
                                                       std::size_t repeats);
node::CallTerms terms_of(const Request& request, node::Ack ack);
// The call that runs one data command. It has no ReplyTo yet.
node::LocalCall make_call(Service& service, const Session& session, Request request);
// One run of a blocking command. If it finds nothing, its answer is empty. It shares the waiter
// with the connection, which may close first.
node::LocalCall make_call(Service& service, const Session& session, std::shared_ptr<Waiter> waiter);

// Whether the request looks at stored values.
ports::Want want_of(const Request& request);

// Runs a data command against `records`. It may move arguments out of the request, unless the
// command has flag_script. Returns false if the reply is too large or a script hit a limit. The
// reply is then an error and the call's changes are discarded, so that GETDEL never deletes a value
// it cannot return. `key` is the encoded key of a single-key command, otherwise null.
bool run(Request& request, node::RecordAccess& records, Service& service, Reply& reply,
         const core::Bytes* key = nullptr, PartBudget* budget = nullptr);

// Counts an encoded answer in the statistics if it is an error.
void count_answer(Service& service, const Command& command, core::BytesView encoded);

}
