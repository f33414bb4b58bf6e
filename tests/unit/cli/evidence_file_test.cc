#include "tools/starling/assurance/evidence_file.h"

#include <doctest/doctest.h>

#include <string>

namespace starling::cli::evidence_file_test {
namespace {

// Whether the verifier understands this line. Only then does it miss the head.
bool is_well_formed(const std::string& line) {
  return verify_evidence(line + "\n").error().what.contains("not an evidence file");
}

bool is_well_formed_item(const std::string& fields) {
  return is_well_formed(R"({"type":"item","database":0,)" + fields + "}");
}

}

TEST_CASE("an item of evidence has either a hash, or a value and a mask") {
  const std::string name = R"("key":"k","key_type":"string",)";
  CHECK(is_well_formed_item(name + R"("hash":"00")"));
  CHECK(is_well_formed_item(name + R"("value":"","mask":"00")"));
  CHECK(is_well_formed_item(name + R"("long_name":"n","value_b64":"/w==","mask":"00")"));
  for (const auto* const rest :
       {R"("value":"v","hash":"00")", R"("value":"v","mask":"00","hash":"00")", R"("mask":"00")",
        R"("long_name":"n","hash":"00")", R"("long_name":"","value":"v","mask":"00")",
        R"("element":"e","hash":"00")", R"("value":7,"mask":"00")"}) {
    CAPTURE(rest);
    CHECK_FALSE(is_well_formed_item(name + rest));
  }
}

TEST_CASE("a line of evidence has only one spelling") {
  CHECK(is_well_formed_item(R"("key":"k","key_type":"set","element":"","hash":"00")"));
  for (const auto* const fields :
       {R"("key":"k","key_type":"set","hash":"00")", R"("key_type":"string","hash":"00")",
        R"("key_b64":"aw==","key_type":"string","hash":"00")",
        R"("key":"j","key":"k","key_type":"string","hash":"00")",
        R"("key":"k","key_type":"string","hash":"00","note":"n")"}) {
    CAPTURE(fields);
    CHECK_FALSE(is_well_formed_item(fields));
  }
  CHECK(is_well_formed(R"({"type":"anchor","text":"t","public_key":"","signature":""})"));
  CHECK_FALSE(is_well_formed(R"({"type":"anchor","text":"t","public_key":""})"));
  CHECK_FALSE(is_well_formed(R"({"text":"t"})"));
  CHECK_FALSE(is_well_formed("null"));
}

}
