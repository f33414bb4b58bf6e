#pragma once
// Runs client scripts in a Lua 5.1 sandbox. A script has access to its keys, its arguments and the
// functions that Redis provides. No state carries over between scripts, and a script is stopped if
// it exceeds its step or memory limit.

#include <cstddef>
#include <cstdint>
#include <expected>
#include <memory>
#include <optional>
#include <span>
#include <string>

#include "core/bytes.h"
#include "resp/protocol/reply.h"
#include "resp/protocol/resp_parser.h"

namespace starling::resp {

// Runs the commands of a script.
class ScriptCommands {
 public:
  virtual ~ScriptCommands() = default;
  // Appends the reply, and adds the work to `steps`. If it returns a text, the script must end and
  // cannot catch the error. The client gets this error, or nothing if it is empty.
  virtual std::optional<std::string> run(Arguments arguments, Reply& reply,
                                         std::uint64_t& steps) = 0;
};

class ScriptEngine {
 public:
  // Both limits are for one run. A step is an instruction of Lua, or other work of some 8
  // nanoseconds.
  ScriptEngine(std::uint64_t steps_max, std::size_t memory_max);
  ~ScriptEngine();

  // Caches a script and returns its name (the hex SHA-1 of its source), or an error if the source
  // is invalid. The least recently used scripts are evicted first.
  std::expected<std::string, std::string> load(core::BytesView text);
  // Ignores the case of `name`.
  bool has(core::BytesView name) const;
  // Empty if there is no such script.
  core::BytesView text_of(core::BytesView name) const;
  // The first line of the script declares that it writes nothing ("#!lua flags=no-writes").
  bool only_reads(core::BytesView name) const;
  void forget_all();
  std::size_t size() const;

  enum class End : std::uint8_t {
    answered,  // Perhaps with a script error. The script's changes take effect.
    stopped,   // No change may take effect. The reply is an error, or empty.
  };
  // Requires has(name). Appends the reply. `seed` seeds the script's random numbers.
  End run(core::BytesView name, std::span<const core::Bytes> keys,
          std::span<const core::Bytes> arguments, std::uint64_t seed, ScriptCommands& commands,
          Reply& reply);
  // The steps of the last run, its commands included.
  std::uint64_t steps() const;

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}
