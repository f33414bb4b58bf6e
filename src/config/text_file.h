#pragma once
// Reads small files as a whole, also those that hold secrets. Errors name the file and what to do,
// never its contents.

#include <cstddef>
#include <string>

#include "core/bytes.h"
#include "core/result.h"

namespace starling::config {

enum class Privacy { any, closed_to_others };

// `bad_setting` when the file cannot be read, is not a regular file, is larger than `bytes_max`, or
// must be closed to others than its owner and group and is not.
core::Result<core::Bytes> read_file(const std::string& path, std::size_t bytes_max,
                                    Privacy privacy);

// The file must hold one line, which is returned without its end. Others than its owner and group
// must have no access.
core::Result<core::Bytes> read_password(const std::string& path);

// The text of a token file, which must be closed to others in the same way.
core::Result<core::Bytes> read_token(const std::string& path);

// False if there is no such file.
bool is_open_to_others(const std::string& path);

}
