#pragma once
// Reads small files into memory, including files that contain secrets. Errors name the file and say
// how to fix the problem, but never quote its contents.

#include <cstddef>
#include <string>

#include "core/bytes.h"
#include "core/result.h"

namespace starling::config {

enum class Privacy { any, closed_to_others };

// Fails with `bad_setting` if the file is unreadable, is not a regular file, or exceeds
// `bytes_max`. With `closed_to_others`, it also fails if anyone but the owner and group has access.
core::Result<core::Bytes> read_file(const std::string& path, std::size_t bytes_max,
                                    Privacy privacy);

// Returns the file's only line, without the line ending. Only the owner and group may have access.
core::Result<core::Bytes> read_password(const std::string& path);

// Returns the contents of a token file. Only the owner and group may have access.
core::Result<core::Bytes> read_token(const std::string& path);

// False if there is no such file.
bool is_open_to_others(const std::string& path);

}
