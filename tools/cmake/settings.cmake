# Language version, warnings and foreign libraries.
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)

option(STARLING_JEMALLOC "Link the daemon with jemalloc; off for sanitizers" ON)
option(STARLING_FUZZ "Count edges for libFuzzer, and lines for llvm-cov" OFF)
option(STARLING_FOR_RELEASE "Link libraries of which little is used into the programs (tools/release)" OFF)
set(STARLING_SANITIZE "" CACHE STRING "Sanitizers of clang, comma separated")
set(STARLING_ROCKSDB "" CACHE FILEPATH "An archive made by deploy/toolchain/rocksdb; empty: Debian's debug build")

# Whatever is measured or shipped links a release build of RocksDB, and gets -O2. Line tables (-g1) are enough for a
# backtrace and take a third of the size of full debug information.
#
# The quick build, with Debian's RocksDB, is for trying out and for tests. It gets -O1 without its four slowest passes,
# which compiles in three fifths of the time; see "Build time" in tools/README.md.
#
# Assertions stay on in every build, so NDEBUG is not set.
if(STARLING_ROCKSDB OR STARLING_SANITIZE)
  set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O2 -g1")
else()
  set(is_quick_build ON)
  string(JOIN " " CMAKE_CXX_FLAGS_RELWITHDEBINFO
    -O1 -fno-inline-functions-called-once -fno-ipa-modref -fno-tree-dominator-opts -fno-tree-pta
    -pipe --param=ggc-min-heapsize=1000000  # In kB. Most units then need no garbage collection.
    # Without those passes, these warn about code that cannot be reached.
    -Wno-array-bounds -Wno-stringop-overflow -Wno-stringop-overread)
endif()

find_program(CCACHE ccache)
if(CCACHE)
  set(CMAKE_CXX_COMPILER_LAUNCHER ${CCACHE})
endif()

# All sources of a folder are compiled as one (a unity build, see CMakePresets.json), because a single source spends
# most of its time on headers and templates that its neighbours use, too. Therefore each file-local name must be
# unique in its folder, and each test file has its own namespace. -Wsubobject-linkage is off because it mistakes a
# source that is included in this way for a header.
#
# -Wmaybe-uninitialized is off because g++ 14 at -O2 gives false warnings for moved variants (GCC bug 80635 and
# similar ones). The options for clang switch off what its groups of warnings have beyond those of g++.
add_compile_options(-Wall -Wextra -Wconversion -Wshadow -Werror -fno-omit-frame-pointer)
if(CMAKE_CXX_COMPILER_ID STREQUAL GNU)
  add_compile_options(-Wno-subobject-linkage -Wno-maybe-uninitialized)
else()
  add_compile_options(-Wno-sign-conversion -Wno-missing-designated-field-initializers -Wno-shadow -Wno-deprecated-declarations)
endif()
if(CMAKE_SYSTEM_PROCESSOR STREQUAL aarch64) # As on amd64, where the tests run.
  add_compile_options(-fsigned-char)
endif()
add_compile_definitions(_GLIBCXX_ASSERTIONS)
if(STARLING_SANITIZE)
  include(${CMAKE_CURRENT_LIST_DIR}/sanitizers.cmake)
endif()

# optimise_less(TARGET...): for code that runs rarely or briefly. It compiles sooner; in a release it is small instead.
function(optimise_less)
  if(STARLING_SANITIZE)
    set(level -O0)
  elseif(STARLING_FOR_RELEASE)
    set(level -Os)
  else()
    set(level -Og)
  endif()
  set_property(TARGET ${ARGN} APPEND PROPERTY COMPILE_OPTIONS ${level})
endfunction()

# precompile_standard_headers(): lets the libraries and programs defined so far share precompiled headers, which saves
# one to two seconds per unit. Each level of optimisation gets its own: clang insists on that, and g++ takes a fifth longer
# with the header of another level.
function(precompile_standard_headers)
  # Some libraries add these options, and all users of a header must agree on them.
  set(common -pthread -D_FILE_OFFSET_BITS=64)
  file(CONFIGURE OUTPUT generated/headers.cc CONTENT "")
  get_directory_property(targets BUILDSYSTEM_TARGETS)
  foreach(target IN LISTS targets)
    get_target_property(kind ${target} TYPE)
    if(NOT kind MATCHES "STATIC_LIBRARY|EXECUTABLE")
      continue()
    endif()
    get_target_property(level ${target} COMPILE_OPTIONS)
    list(FILTER level INCLUDE REGEX "^-O")
    set(headers starling_headers${level})
    if(NOT TARGET ${headers})
      add_library(${headers} OBJECT ${CMAKE_BINARY_DIR}/generated/headers.cc)
      target_precompile_headers(${headers} PRIVATE <algorithm> <array> <bitset> <chrono> <deque> <expected> <filesystem>
        <format> <functional> <list> <map> <memory> <optional> <ranges> <set> <span> <string> <variant> <vector>
        <fmt/core.h>)
      # ccache needs the header without timestamps.
      target_compile_options(${headers} PRIVATE ${level} ${common}
        "$<$<CXX_COMPILER_ID:Clang>:SHELL:-Xclang -fno-pch-timestamp>")
    endif()
    target_compile_options(${target} PRIVATE ${common})
    target_precompile_headers(${target} REUSE_FROM ${headers})
  endforeach()
endfunction()

find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
find_package(toml11 REQUIRED)
find_package(CLI11 REQUIRED)
find_package(ftxui REQUIRED)
foreach(pair xxhash:libxxhash capnp:capnp rocksdb:rocksdb libuv:libuv openssl:openssl hiredis:hiredis
             hiredis_ssl:hiredis_ssl
             libmicrohttpd:libmicrohttpd nlohmann_json:nlohmann_json prometheus:prometheus-cpp-core
             spdlog:spdlog systemd:libsystemd jemalloc:jemalloc zstd:libzstd)
  string(REPLACE ":" ";" pair ${pair})
  list(GET pair 0 name)
  list(GET pair 1 package)
  pkg_check_modules(${name} REQUIRED IMPORTED_TARGET ${package})
endforeach()
# Every folder may format its messages with fmt. Debian has no archive of it, so a release compiles it in.
if(STARLING_FOR_RELEASE)
  add_compile_definitions(FMT_HEADER_ONLY)
  add_compile_options(-Wno-array-bounds)  # g++ 14 warns falsely where it inlines fmt's format_decimal.
else()
  pkg_check_modules(fmt REQUIRED IMPORTED_TARGET fmt)
  link_libraries(PkgConfig::fmt)
endif()
if(STARLING_FOR_RELEASE)
  add_link_options(-static-libstdc++)
  foreach(archives capnp:capnp:kj systemd:systemd:cap libuv:uv xxhash:xxhash hiredis:hiredis hiredis_ssl:hiredis_ssl:hiredis
                   prometheus:prometheus-cpp-core jemalloc:jemalloc_pic)
    string(REPLACE ":" ";" archives ${archives})
    list(POP_FRONT archives name)
    list(TRANSFORM archives REPLACE ".+" "-l:lib\\0.a")
    set_target_properties(PkgConfig::${name} PROPERTIES INTERFACE_LINK_LIBRARIES "${archives}")
  endforeach()
  set_target_properties(PkgConfig::spdlog PROPERTIES INTERFACE_LINK_LIBRARIES ""
                        INTERFACE_COMPILE_OPTIONS -DSPDLOG_FMT_EXTERNAL)
endif()
# Lua as C++: its errors are exceptions, so they run the destructors of our functions. Static, because its libraries
# would load the Lua that is C.
foreach(pair lua:c++ lua_bitop:bitop lua_cjson:cjson lua_cmsgpack:cmsgpack lua_struct:struct)
  string(REPLACE ":" ";" pair ${pair})
  list(GET pair 0 name)
  list(GET pair 1 file)
  find_library(${name}_archive NAMES liblua5.1-${file}.a REQUIRED)
  add_library(PkgConfig::${name} STATIC IMPORTED)
  set_target_properties(PkgConfig::${name} PROPERTIES IMPORTED_LOCATION ${${name}_archive})
  if(NOT name STREQUAL lua)
    target_link_libraries(PkgConfig::${name} INTERFACE PkgConfig::lua)
  endif()
endforeach()
target_link_libraries(PkgConfig::lua INTERFACE ${CMAKE_DL_LIBS} m)
# Debian's RocksDB is a debug build: it needs no compiling, and its assertions help tests. Releases and benchmarks link
# their own, and so does TSan, which must see RocksDB's atomics. All have the same version, and so the same headers.
if(STARLING_ROCKSDB)
  set_target_properties(PkgConfig::rocksdb PROPERTIES INTERFACE_LINK_LIBRARIES "${STARLING_ROCKSDB};$<IF:$<BOOL:${STARLING_FOR_RELEASE}>,-l:liblz4.a,lz4>")
else()
  target_compile_definitions(PkgConfig::rocksdb INTERFACE STARLING_ROCKSDB_IS_DEBUG_BUILD)
  if(NOT STARLING_SANITIZE)  # With the shared library, the daemon needs 4 MiB more and exceeds its memory budget.
    set_target_properties(PkgConfig::rocksdb PROPERTIES INTERFACE_LINK_LIBRARIES "-l:librocksdb.a;snappy;z;bz2;lz4;zstd")
    target_link_options(PkgConfig::rocksdb INTERFACE LINKER:--gc-sections,-z,pack-relative-relocs)
  endif()
endif()
if(CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64 AND NOT STARLING_SANITIZE)  # See src/store/log_files.cc.
  set(crc _ZN7rocksdb6crc32c6ExtendEjPKcm)  # rocksdb::crc32c::Extend
  target_compile_definitions(PkgConfig::rocksdb INTERFACE STARLING_ROCKSDB_CRC="${crc}")
  target_link_options(PkgConfig::rocksdb INTERFACE LINKER:--wrap=${crc},--undefined=__wrap_${crc})
endif()

# The library that every test program uses: the main function of the test framework, the include path of tests/, and
# the store of the simulator, for programs that link store/. Each source is an object of its own, so that the others
# need not link store/.
add_library(starling_testing STATIC tests/unit/main.cc tests/support/guards.cc tests/support/memory_store.cc
  tests/support/versioned_map.cc)
target_include_directories(starling_testing PUBLIC src tests)
target_compile_definitions(starling_testing PUBLIC DOCTEST_CONFIG_SUPER_FAST_ASSERTS)
set_target_properties(starling_testing PROPERTIES UNITY_BUILD OFF)
target_link_libraries(starling_testing INTERFACE rapidcheck Threads::Threads)

# Compiles the schema of the protocol. Warnings are off for the generated code.
file(GLOB schemas CONFIGURE_DEPENDS schema/*.capnp)
set(generated ${CMAKE_BINARY_DIR}/generated)
if(schemas)
  foreach(schema IN LISTS schemas)
    get_filename_component(name ${schema} NAME)
    set(output ${generated}/schema/${name})
    add_custom_command(
      OUTPUT ${output}.c++ ${output}.h
      COMMAND ${CMAKE_COMMAND} -E make_directory ${generated}
      COMMAND capnp compile -oc++:${generated} --src-prefix=${CMAKE_SOURCE_DIR} ${schema}
      DEPENDS ${schemas}
      COMMENT "Compiling schema/${name}")
    list(APPEND compiled ${output}.c++ ${output}.h)
  endforeach()
  add_library(starling_schema STATIC ${compiled})
  target_compile_options(starling_schema PRIVATE -w)
  target_link_libraries(starling_schema PUBLIC PkgConfig::capnp)
else()
  add_library(starling_schema INTERFACE)
endif()
target_include_directories(starling_schema SYSTEM INTERFACE ${generated})
if(schemas)
  target_include_directories(starling_schema PRIVATE ${generated})
endif()
