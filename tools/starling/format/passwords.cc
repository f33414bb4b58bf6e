#include "tools/starling/format/passwords.h"

#include <algorithm>
#include <filesystem>

#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

// With its @. Empty for a key such as "user:ada@example.org".
std::string_view login_in(std::string_view argument) {
  const auto at = argument.rfind('@');
  if (at == argument.npos) return {};
  auto login = argument.substr(0, at + 1);
  if (login.starts_with("--")) login.remove_prefix(login.find('=') + 1);
  if (const auto scheme = std::min(login.find(":/"), login.find("//")); scheme != login.npos) {
    return login.substr(login.find_first_not_of(":/", scheme));
  }
  return login.starts_with(':') || argument.substr(at).contains(':') ? login : "";
}

// With its =.
std::string_view assigned_password_in(std::string_view argument) {
  const auto upper = upper_case(argument);
  const auto name = std::min({upper.find("PASSWORD="), upper.find("PASS="), upper.find("AUTH=")});
  return name == upper.npos ? "" : argument.substr(upper.find('=', name));
}

// Messages have an argument as it was typed, escaped, quoted for a shell, or as a path.
void mask_secret(std::string& message, std::string_view secret, std::string_view mask) {
  if (secret.size() <= 1) return;
  auto quoted = shell_word(secret);
  if (quoted.ends_with('\''))
    quoted = quoted.substr(0, quoted.size() - 1).substr(quoted.find('\'') + 1);
  for (const auto& form : {quoted, escaped(secret), std::string{secret},
                           escaped(std::filesystem::path{secret}.lexically_normal().string())}) {
    for (auto at = message.find(form); at != message.npos;
         at = message.find(form, at + mask.size())) {
      message.replace(at, form.size(), mask);
    }
  }
}

}

std::string without_password(std::string message, std::string_view argument) {
  mask_secret(message, assigned_password_in(argument), "=***");
  mask_secret(message, login_in(argument), "***@");
  return message;
}

std::string without_misplaced_secret(std::string message, std::string_view argument) {
  constexpr std::size_t token_length_min = 32;
  if (argument.starts_with("--")) {
    argument.remove_prefix(argument.find('=') + 1);
  } else if (argument.starts_with("-a") && argument != "-a" && argument != "-all" &&
             argument != "-addr") {
    mask_secret(message, argument, "-a***");
  }
  // An invitation ends in @ADDRESS. Paths, addresses and most keys stay readable.
  auto word = argument.substr(0, argument.find('@'));
  while (word.starts_with(' ')) word.remove_prefix(1);
  while (word.ends_with(' ')) word.remove_suffix(1);
  if (word.size() >= token_length_min && !word.starts_with('/') &&
      word.find_first_of(" .:") == word.npos) {
    mask_secret(message, word, "***");
  }
  return message;
}

}
