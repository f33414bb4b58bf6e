#pragma once
// Produces MONITOR output. Lines are delivered as pub/sub messages (subscriptions.h), so the same
// limits apply, and a script that is retried shows its commands only once.

#include <string_view>

#include "resp/dispatch/service.h"
#include "resp/dispatch/session.h"

namespace starling::resp {

// `source`: the address of the client, or "lua". Leaves out administrative commands, hides the
// arguments of AUTH and HELLO, and shortens long lines.
void show_to_monitors(Service& service, const Request& request, std::string_view source);

}
