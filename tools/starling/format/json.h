#pragma once
// For the JSON that a command builds itself. Include this only from source files, because the JSON
// library is slow to compile.

#include "api/json.h"

namespace starling::cli {

using api::Json;
using api::parse_json;
using api::put_bytes;

}
