#pragma once
// The table of all settings: names, allowed values, defaults, and how each value is stored in
// `Settings`. The file, the environment, flags, --help and --print-config all use it.

#include <span>
#include <string>
#include <string_view>

#include "config/settings.h"
#include "config/written.h"

namespace starling::config {

struct Setting {
  std::string_view section;  // Empty for top-level settings.
  std::string_view key;
  Shape shape;
  std::string_view fallback;  // The default, as from_words() reads it.
  std::string_view allowed;   // Completes the error "VALUE is not …".
  std::string_view meaning;   // The help text. See is_hidden().
  // Stores a value, which must have the right shape. Returns false if the value is not allowed.
  bool (*assign)(const Written& value, Settings& settings);
  bool can_reload = false;  // Whether SIGHUP applies a new value. Others need a restart.
  // No error and no output shows the value, and white space around it is ignored. The manual and
  // tests/e2e/test_secrets.py read this mark, and the test holds the Helm chart to it.
  bool is_secret = false;

  // A setting without help text is accepted, but left out of --help, the sample file and the
  // settings reference.
  bool is_hidden() const { return meaning.empty(); }
};

// In the order of the sample file deploy/starling.toml.
std::span<const Setting> catalogue();
const Setting* find_setting(std::string_view section, std::string_view key);

// "[resp] ack", or just "name" without a section.
std::string title_of(std::string_view section, std::string_view key);
// STARLING_RESP_ACK
std::string variable_of(const Setting& setting);
// --resp-ack
std::string flag_of(const Setting& setting);

// "; did you mean …?" for a key that is not in the catalogue; empty when no setting is similar.
std::string suggestion_for(std::string_view section, std::string_view key);

}
