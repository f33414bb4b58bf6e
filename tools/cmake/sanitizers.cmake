# The builds with sanitizers. They use clang, because it has libFuzzer.
#
# Optimising instrumented code more than doubles the time to compile it. Unit tests are too short to earn that back,
# so the preset "debug" does without. Daemons, simulations and fuzzers get -O1.
set(CMAKE_CXX_FLAGS_DEBUG "-g1")
set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O1 -g1")
add_compile_options(-fsanitize=${STARLING_SANITIZE} -fno-sanitize-recover=all
                    -fsanitize-ignorelist=${CMAKE_CURRENT_LIST_DIR}/sanitizers.ignore)
add_link_options(-fsanitize=${STARLING_SANITIZE} -fuse-ld=lld)
if(STARLING_FUZZ)
  add_compile_options(-fsanitize=fuzzer-no-link -fprofile-instr-generate -fcoverage-mapping)
  add_link_options(-fprofile-instr-generate)
endif()

# precompile_standard_headers(EXCEPT TARGET...): lets all libraries and programs defined so far share one precompiled
# header, which saves clang two seconds per unit. It does not fit targets with another level of optimisation.
function(precompile_standard_headers)
  cmake_parse_arguments(PARSE_ARGV 0 these "" "" EXCEPT)
  get_directory_property(targets BUILDSYSTEM_TARGETS)
  list(REMOVE_ITEM targets ${these_EXCEPT})
  file(CONFIGURE OUTPUT generated/headers.cc CONTENT "")
  add_library(starling_headers OBJECT ${CMAKE_BINARY_DIR}/generated/headers.cc)
  target_precompile_headers(starling_headers PRIVATE <algorithm> <array> <chrono> <deque> <expected> <filesystem>
    <functional> <map> <memory> <optional> <ranges> <set> <span> <string> <variant> <vector>)
  # Some libraries add -pthread, and all users of the header must agree on it. ccache needs it without timestamps.
  target_compile_options(starling_headers PRIVATE -pthread -Xclang -fno-pch-timestamp)
  foreach(target IN LISTS targets)
    get_target_property(kind ${target} TYPE)
    if(kind MATCHES "STATIC_LIBRARY|EXECUTABLE")
      target_compile_options(${target} PRIVATE -pthread)
      target_precompile_headers(${target} REUSE_FROM starling_headers)
    endif()
  endforeach()
endfunction()
