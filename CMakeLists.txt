cmake_minimum_required(VERSION 3.31)
project(starling LANGUAGES C CXX VERSION 0.5.0)
include(tools/cmake/settings.cmake)
include(tools/cmake/programs.cmake)
include(tools/cmake/layers.cmake)

# The layers of src/, lowest first. A folder includes lower layers only, never a neighbour.
set(IS_PURE ON)  # The unit tests of these layers also run without sanitizers; see unit_test().
layer(text)
layer(core)
layer(merkle pacing ports stability)
layer(crdt)
layer(history)
layer(replica membership gossip reconcile)
layer(diff)
layer(satellite)
layer(node)
layer(policy)
set(IS_PURE OFF)
layer(api)
layer(wire store net reports)
layer(identity)
layer(anchors)
layer(transport resp http config telemetry)
layer(app)

# The layers within the large folders, lowest first. A sub-folder includes lower rows only, and limits.h of its folder.
sub_layers(src/app "runtime data_dir" governance peers)
sub_layers(src/reconcile common "initiator responder")
sub_layers(src/node api context overlay progress sync_replication "calls horizon" roster replication recovery
  "inspect clock" "removal satellites")
sub_layers(src/resp protocol lua dispatch "data server operator")
sub_layers(tools/starling format copy client commands assurance)
sub_layers(src/replica cache state write "jobs merge")
sub_layers(src/reports satellites)
sub_layers(src/store encoding)

# Each foreign library is linked to one folder, and only that folder's sources include it.
owns(merkle PkgConfig::xxhash)
owns(wire starling_schema)
owns(store PkgConfig::rocksdb)
owns(net PkgConfig::libuv)
owns(identity PkgConfig::openssl)
owns(transport PkgConfig::zstd)
owns(api PkgConfig::nlohmann_json)
owns(reports PkgConfig::nlohmann_json)
owns(resp PkgConfig::lua PkgConfig::lua_bitop PkgConfig::lua_cjson PkgConfig::lua_cmsgpack PkgConfig::lua_struct)
owns(http PkgConfig::libmicrohttpd)
owns(config toml11::toml11 CLI11::CLI11)
owns(telemetry PkgConfig::prometheus PkgConfig::spdlog)
owns(app PkgConfig::systemd)

# No read or write of an application passes through these.
optimise_less(starling_api starling_config)
if(NOT STARLING_SANITIZE)
  optimise_less(starling_http starling_anchors starling_telemetry starling_reports)
endif()
if(STARLING_FOR_RELEASE)  # Other builds optimise these more, for the simulator.
  optimise_less(starling_diff starling_identity starling_membership starling_policy)
endif()
if(is_quick_build)  # The simulator spends little time in these.
  optimise_less(starling_app starling_identity starling_net starling_resp)
endif()

# The page that the admin port shows in a browser.
set(dygraphs /usr/share/javascript/dygraphs)
web_page(http src/http/page/index.html src/http/page/monitor.css src/http/page/monitor.js
  ${dygraphs}/dygraph.min.js ${dygraphs}/dygraph.min.css)

# Programs and tests. tools/cmake/programs.cmake defines these functions.
daemon(starlingd src/app/starlingd_main.cc)
client(starling tools/starling starling_api PkgConfig::hiredis PkgConfig::hiredis_ssl PkgConfig::openssl
  PkgConfig::nlohmann_json CLI11::CLI11 ftxui::component ftxui::dom ftxui::screen)
samples(starling_cli tools/starling/assurance/samples.h deploy/specs)
simulator(starling_sim tests/sim)
suite(property)
suite(contract)
suite(golden)
suite(sim)
bounded_model(tests/model)
mutants(tests/support/mutants.py tests/model/one_key*.cc tests/sim/guards_test.cc tests/sim/queues_test.cc)
real_processes(tests/e2e
  QUICK backup_stream capture cli clocks compatibility concurrent_writes damaged_store deleted_values deletes_stay_deleted diff
    expulsion first_sync kill leave manual messages permissions purge redis_setups rotten_value secrets startup tutorial
    typed_tools upgrade users wait
  BUSY against_redis demonstration healthy_load hostile long_commands memory memory_by_command power_loss strangers)
chaos(tests/chaos starlingd src/app/starlingd_main.cc)
slow(sim.sim model.model sim.profiles sim.fleet sim.exemptions sim.star)
source_rules(tools/tidy/selftest.py)
benchmarks(tools/bench)
commands_for_editors(starlingd)
if(STARLING_SANITIZE MATCHES address)
  include(tools/cmake/fuzz.cmake)
endif()
if(STARLING_SANITIZE AND CMAKE_BUILD_TYPE STREQUAL Debug)
  # These are small, and unit tests spend much of their time in them.
  set_property(TARGET starling_core starling_merkle starling_crdt starling_membership starling_membership_test
    APPEND PROPERTY COMPILE_OPTIONS -O1)
  precompile_standard_headers()
elseif(is_quick_build)
  precompile_standard_headers()
endif()
include(tools/cmake/install.cmake)
