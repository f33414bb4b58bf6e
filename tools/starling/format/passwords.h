#pragma once
// Masks passwords in messages that echo an argument. It applies to every command, because any
// argument could be a mistyped URL. Does no I/O.

#include <string>
#include <string_view>

namespace starling::cli {

// `message` with *** in place of what may be a password in `argument`: the part of a URL or
// address before its last @, and what follows "password=" or "auth=".
std::string without_password(std::string message, std::string_view argument);

// `message` with *** in place of `argument` if that looks like a join token, an invitation or
// redis-cli's -aPASSWORD. Use it only for usage errors, because a key can look the same.
std::string without_misplaced_secret(std::string message, std::string_view argument);

}
