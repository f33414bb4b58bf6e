# Functions that make programs, test suites and benchmarks from the layers.

# ctest runs eight tests per processor at a time, because tests with real nodes mostly wait. PROCESSORS says how many of
# these slots a test takes. A test that uses a whole core takes eight.
set(one_core 8)

# web_page(FOLDER FILE...): compiles the files into the library of this folder of src/, which serves them.
function(web_page folder)
  set(source "#include \"${folder}/page_files.h\"\n\nnamespace starling::${folder} {\nnamespace {\n")
  set(rows "")
  foreach(file IN LISTS ARGN)
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${file})
    get_filename_component(name ${file} NAME)
    string(MAKE_C_IDENTIFIER ${name} variable)
    file(READ ${file} bytes HEX)
    string(REGEX REPLACE "(..)" "0x\\1," bytes "${bytes}")
    string(APPEND source "constexpr unsigned char ${variable}[] = {${bytes}};\n")
    string(APPEND rows "{\"${name}\", {reinterpret_cast<const char*>(${variable}), sizeof ${variable}}},\n")
  endforeach()
  string(APPEND source "const PageFile files[] = {\n${rows}};\n}\n"
    "std::span<const PageFile> page_files() { return files; }\n}\n")
  set(output ${CMAKE_BINARY_DIR}/generated/${folder}_page_files.cc)
  file(CONFIGURE OUTPUT ${output} CONTENT "${source}" @ONLY)
  target_sources(starling_${folder} PRIVATE ${output})
endfunction()

# samples(LIBRARY HEADER FOLDER): compiles the specifications of the folder into the library.
function(samples library header folder)
  file(GLOB files CONFIGURE_DEPENDS ${folder}/*.toml)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${files})
  set(rows "")
  foreach(file IN LISTS files)
    file(READ ${file} text)
    string(REGEX MATCH "\nid = (\"[^\"]+\")" line "${text}")
    string(APPEND rows "{${CMAKE_MATCH_1}, R\"toml(${text})toml\"},\n")
  endforeach()
  set(output ${CMAKE_BINARY_DIR}/generated/samples.cc)
  file(CONFIGURE OUTPUT ${output} @ONLY CONTENT [[
#include "@header@"
std::span<const starling::cli::Sample> starling::cli::samples() {
  static constexpr Sample all[] = {@rows@};
  return all;
}
]])
  target_sources(${library} PRIVATE ${output})
endfunction()

function(use_jemalloc program)
  if(STARLING_JEMALLOC)
    target_link_libraries(${program} PRIVATE PkgConfig::jemalloc)
  endif()
endfunction()

# daemon(NAME MAIN): makes the program NAME from all layers and the source MAIN.
function(daemon name main)
  add_executable(${name} ${main})
  target_link_libraries(${name} PRIVATE ${LOWER_LAYERS})
  target_compile_definitions(${name} PRIVATE STARLING_VERSION="${PROJECT_VERSION}")
  use_jemalloc(${name})
endfunction()

# client(NAME FOLDER LIBRARY...): makes a program that uses only these libraries. Its main function is
# in FOLDER/<name>_main.cc, its unit tests are in tests/unit/cli.
function(client name folder)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${folder}/*.cc)
  file(GLOB tests CONFIGURE_DEPENDS tests/unit/cli/*.cc)
  list(FILTER sources EXCLUDE REGEX "_main\\.cc$")
  add_library(${name}_cli STATIC ${sources})
  target_include_directories(${name}_cli PUBLIC ${CMAKE_SOURCE_DIR})
  target_link_libraries(${name}_cli PUBLIC ${ARGN} Threads::Threads)
  target_compile_definitions(${name}_cli PUBLIC STARLING_VERSION="${PROJECT_VERSION}")
  optimise_less(${name}_cli)
  add_executable(${name} ${folder}/${name}_main.cc)
  target_link_libraries(${name} PRIVATE ${name}_cli)
  unit_test(cli ${tests})
  target_link_libraries(starling_cli_test PRIVATE ${name}_cli)
endfunction()

# simulator(NAME FOLDER): makes a library of the simulated world, which tests use, and the program NAME with the main
# function in FOLDER/sim_main.cc.
function(simulator name folder)
  file(GLOB sources CONFIGURE_DEPENDS ${folder}/*.cc)
  list(FILTER sources EXCLUDE REGEX "_(test|main)\\.cc$")
  add_library(starling_world STATIC ${sources})
  set_target_properties(starling_world PROPERTIES UNITY_BUILD_BATCH_SIZE 24)  # As one unit, it needs over 2 GB.
  target_link_libraries(starling_world PUBLIC starling_testing ${LOWER_LAYERS})
  add_executable(${name} ${folder}/sim_main.cc)
  optimise_less(${name})
  target_link_libraries(${name} PRIVATE starling_world)
  use_jemalloc(${name})
  # Failing tests print a command line that replays them. This checks that such a command works.
  add_test(NAME sim.replay COMMAND ${name} --seed 1 --nodes 3)
  add_test(NAME sim.random COMMAND ${name} --seed 1 --runs 10)
  set_tests_properties(sim.replay sim.random PROPERTIES LABELS sim TIMEOUT 1800 PROCESSORS ${one_core})
endfunction()

# test_each_file(NAME FILE...): adds one ctest for each of these files of starling_<NAME>_test, so that the files run in
# parallel and a failure names its file. Cases of the doctest suite "long" are left to tools/dev soak.
function(test_each_file name)
  foreach(test IN LISTS ARGN)
    get_filename_component(file ${test} NAME)
    string(REPLACE "_test.cc" "" short ${file})
    add_test(NAME ${name}.${short} COMMAND starling_${name}_test --source-file=*/${file} --test-suite-exclude=long)
    set_tests_properties(${name}.${short} PROPERTIES LABELS ${name} TIMEOUT 1800 PROCESSORS ${one_core})
  endforeach()
endfunction()

# suite(NAME): makes the test program of tests/NAME.
function(suite name)
  file(GLOB tests CONFIGURE_DEPENDS tests/${name}/*_test.cc tests/${name}/*/*_test.cc)
  add_executable(starling_${name}_test ${tests})
  target_link_libraries(starling_${name}_test PRIVATE starling_world starling_schema)
  target_compile_definitions(starling_${name}_test PRIVATE
    STARLING_TESTS_DIR="${CMAKE_SOURCE_DIR}/tests")
  optimise_less(starling_${name}_test)
  use_jemalloc(starling_${name}_test)
  add_custom_target(${name}_tests DEPENDS starling_${name}_test)
  test_each_file(${name} ${tests})
endfunction()

# bounded_model(FOLDER): makes the test program of the model. It searches, so it is optimised.
function(bounded_model folder)
  file(GLOB sources CONFIGURE_DEPENDS ${folder}/*.cc)
  add_executable(starling_model_test ${sources})
  target_link_libraries(starling_model_test PRIVATE
    starling_testing starling_node)
  use_jemalloc(starling_model_test)
  list(FILTER sources INCLUDE REGEX "_test\\.cc$")
  test_each_file(model ${sources})
endfunction()

# slow(TEST...): leaves these tests to "tools/dev test all". The first one begins first, so name the longest first.
function(slow)
  list(LENGTH ARGN cost)
  foreach(test IN LISTS ARGN)
    set_property(TEST ${test} APPEND PROPERTY LABELS slow)
    set_property(TEST ${test} PROPERTY COST ${cost})
    math(EXPR cost "${cost} - 1")
  endforeach()
endfunction()

# mutants(SCRIPT PATTERN...): makes starling_mutants_test, on request, from these tests and from src/replica as SCRIPT
# patches it. The patched code defines every symbol of starling_replica, so the linker takes nothing from that library.
function(mutants script)
  file(GLOB tests ${ARGN})
  get_target_property(originals starling_replica SOURCES)
  set(patched ${CMAKE_BINARY_DIR}/generated/mutants.cc)
  add_custom_command(OUTPUT ${patched} COMMAND python3 ${CMAKE_SOURCE_DIR}/${script} ${patched}
    DEPENDS ${CMAKE_SOURCE_DIR}/${script} ${originals})
  add_executable(starling_mutants_test EXCLUDE_FROM_ALL ${patched} ${tests})
  set_source_files_properties(${patched} PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
  target_link_libraries(starling_mutants_test PRIVATE starling_world)
  target_compile_definitions(starling_mutants_test PRIVATE STARLING_MUTANTS)
  optimise_less(starling_mutants_test)
  add_test(NAME mutants.apply COMMAND python3 ${CMAKE_SOURCE_DIR}/${script})
endfunction()

# real_processes(FOLDER QUICK TEST... BUSY TEST...): adds tests that start real nodes, each test in its own network. All
# but the QUICK ones are left to "tools/dev test all". Most of them wait for events and use little of a core. BUSY tests
# put load on their nodes. All run beside others, and therefore untimed (tools/harness/timing.py). The programs
# rot_value and forge_documents let a test change a stopped store.
function(real_processes folder)
  cmake_parse_arguments(PARSE_ARGV 1 these "" "" "QUICK;BUSY")
  foreach(program rot_value forge_documents)
    add_executable(${program} tests/support/${program}.cc)
    target_link_libraries(${program} PRIVATE ${LOWER_LAYERS})
  endforeach()
  file(GLOB tests CONFIGURE_DEPENDS ${folder}/test_*.py)
  foreach(test IN LISTS tests)
    get_filename_component(short ${test} NAME_WE)
    string(REGEX REPLACE "^test_" "" short ${short})
    set(slots 1)
    if(short IN_LIST these_BUSY)
      set(slots ${one_core})
    endif()
    add_test(NAME e2e.${short} COMMAND python3 ${CMAKE_SOURCE_DIR}/tools/harness/isolate.py -- python3 ${test})
    set_tests_properties(e2e.${short} PROPERTIES
      LABELS e2e PROCESSORS ${slots} TIMEOUT 1800
      ENVIRONMENT "STARLING_BIN=${CMAKE_RUNTIME_OUTPUT_DIRECTORY};PYTHONPATH=${CMAKE_SOURCE_DIR}/tools/harness;STARLING_UNTIMED=1;PYTHONDONTWRITEBYTECODE=1")
    if(NOT short IN_LIST these_QUICK)
      slow(e2e.${short})
    endif()
  endforeach()
endfunction()

# next_release(DAEMON MAIN): adds the same daemon with the next release and protocol numbers, in bin/next.
function(next_release daemon main)
  set(folder ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}/next)
  add_executable(${daemon}_next ${main})
  target_link_libraries(${daemon}_next PRIVATE ${LOWER_LAYERS})
  target_compile_definitions(${daemon}_next PRIVATE STARLING_VERSION="${PROJECT_VERSION}-next" STARLING_IS_NEXT)
  use_jemalloc(${daemon}_next)
  set_target_properties(${daemon}_next PROPERTIES
    OUTPUT_NAME ${daemon} RUNTIME_OUTPUT_DIRECTORY ${folder})
  add_custom_command(TARGET ${daemon}_next POST_BUILD
    COMMAND ${CMAKE_COMMAND} -E create_symlink ../starling ${folder}/starling)
endfunction()

# chaos(FOLDER DAEMON MAIN): adds tests that inject planned faults into real processes, and tests of their checker. Also
# adds the daemon to which tests upgrade.
function(chaos folder daemon main)
  next_release(${daemon} ${main})
  set(environment "STARLING_BIN=${CMAKE_RUNTIME_OUTPUT_DIRECTORY};PYTHONDONTWRITEBYTECODE=1")
  foreach(test checker health month satellites types)
    add_test(NAME chaos.${test} COMMAND python3 ${CMAKE_SOURCE_DIR}/${folder}/test_${test}.py)
    set_tests_properties(chaos.${test} PROPERTIES LABELS chaos ENVIRONMENT "${environment}")
  endforeach()
  add_test(NAME chaos.field COMMAND python3 ${CMAKE_SOURCE_DIR}/${folder}/field_check.py)
  set_tests_properties(chaos.field PROPERTIES LABELS "e2e;slow" TIMEOUT 900 ENVIRONMENT "${environment}")
endfunction()

# source_rules(SCRIPT): adds SCRIPT, which tests that each rule for sources can fail.
function(source_rules script)
  add_test(NAME tidy.selftest COMMAND python3 ${CMAKE_SOURCE_DIR}/${script})
endfunction()

# benchmarks(FOLDER): makes the program starling_bench_<name> from FOLDER/<name>_bench.cc; it is built only on request.
function(benchmarks folder)
  add_custom_target(benchmarks)
  file(GLOB sources CONFIGURE_DEPENDS ${folder}/*.cc)
  foreach(source IN LISTS sources)
    get_filename_component(short ${source} NAME_WE)
    string(REGEX REPLACE "_bench$" "" short ${short})
    add_executable(starling_bench_${short} EXCLUDE_FROM_ALL ${source})
    if(NOT short STREQUAL load)  # The load generator is only a client.
      target_link_libraries(starling_bench_${short} PRIVATE starling_world)
    endif()
    add_dependencies(benchmarks starling_bench_${short})
  endforeach()
endfunction()

# commands_for_editors(TARGET): if the preset names a file in STARLING_EDITOR_COMMANDS, building TARGET also writes a
# compilation database there that has every source.
function(commands_for_editors target)
  if(NOT STARLING_EDITOR_COMMANDS)
    return()
  endif()
  set(inputs ${CMAKE_SOURCE_DIR}/tools/cmake/compile_commands.py ${CMAKE_BINARY_DIR}/compile_commands.json)
  add_custom_command(OUTPUT ${STARLING_EDITOR_COMMANDS} COMMAND python3 ${inputs} ${STARLING_EDITOR_COMMANDS}
    DEPENDS ${inputs} ${CMAKE_BINARY_DIR}/build.ninja)
  add_custom_target(compile_commands DEPENDS ${STARLING_EDITOR_COMMANDS})
  add_dependencies(${target} compile_commands)
endfunction()
