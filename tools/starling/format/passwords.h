#pragma once
// Keeps passwords out of messages that repeat an argument. Any argument may be a mistyped URL, so
// this does not depend on the command. Pure.

#include <string>
#include <string_view>

namespace starling::cli {

// `message` with *** in place of what may be a password in `argument`: the part of a URL or
// address before its last @, and what follows "password=" or "auth=".
std::string without_password(std::string message, std::string_view argument);

}
