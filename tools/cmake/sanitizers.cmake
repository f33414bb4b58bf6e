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
