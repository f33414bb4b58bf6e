# layer(FOLDER...): makes one library and one unit-test program for each of these folders of src/. Each is linked only
# with the layers below, so a call to a higher layer is a link error. A folder may consist of headers only. The tests
# are not part of the target "all"; the target unit_tests builds them.
function(layer)
  foreach(folder IN LISTS ARGN)
    set(library starling_${folder})
    file(GLOB_RECURSE sources CONFIGURE_DEPENDS src/${folder}/*.cc)
    file(GLOB tests CONFIGURE_DEPENDS tests/unit/${folder}/*.cc)
    list(FILTER sources EXCLUDE REGEX "_main\\.cc$")
    if(sources)
      add_library(${library} STATIC ${sources})
      target_include_directories(${library} PUBLIC src)
      target_link_libraries(${library} PUBLIC ${LOWER_LAYERS})
    else()
      add_library(${library} INTERFACE)
      target_include_directories(${library} INTERFACE src)
      target_link_libraries(${library} INTERFACE ${LOWER_LAYERS})
    endif()
    if(tests)
      set(whole ${library})
      if(sources)
        set(whole $<LINK_LIBRARY:WHOLE_ARCHIVE,${library}>)
      endif()
      unit_test(${folder} ${tests})
      target_link_libraries(${library}_test PRIVATE ${whole} ${LOWER_LAYERS})
    endif()
  endforeach()
  list(TRANSFORM ARGN PREPEND starling_)
  set(LOWER_LAYERS ${LOWER_LAYERS} ${ARGN} PARENT_SCOPE)
endfunction()

# sub_layers(FOLDER ROW...): states the layers within a large folder, lowest first. A row names one or more sub-folders.
# They have no library of their own, so tools/tidy/layers.py checks their includes.
function(sub_layers folder)
  string(REPLACE " " ";" sub_folders "${ARGN}")
  foreach(sub_folder IN LISTS sub_folders)
    if(NOT IS_DIRECTORY ${CMAKE_SOURCE_DIR}/${folder}/${sub_folder})
      message(FATAL_ERROR "sub_layers names ${folder}/${sub_folder}, which does not exist")
    endif()
  endforeach()
endfunction()

# owns(FOLDER LIBRARY...): links foreign libraries to the only folder whose sources may include them.
function(owns folder)
  get_target_property(kind starling_${folder} TYPE)
  if(kind STREQUAL STATIC_LIBRARY)
    target_link_libraries(starling_${folder} PRIVATE ${ARGN})
  endif()
endfunction()

# unit_test(NAME SOURCE...): makes the program starling_<NAME>_test and the test unit.<NAME>. All unit tests run with
# sanitizers. Those of the pure layers (IS_PURE) also run without, on the objects of the daemon. Cases of the doctest
# suite "large" take about forty times as long with sanitizers, so only tools/dev soak runs them that way.
function(unit_test name)
  set(program starling_${name}_test)
  add_executable(${program} EXCLUDE_FROM_ALL ${ARGN})
  target_link_libraries(${program} PRIVATE starling_testing)
  if(STARLING_SANITIZE)
    add_test(NAME unit.${name} COMMAND ${program} --test-suite-exclude=large)
  elseif(IS_PURE)
    add_test(NAME unit.${name} COMMAND ${program})
    optimise_less(${program})
  else()
    return()  # The target exists for editors.
  endif()
  set_tests_properties(unit.${name} PROPERTIES LABELS unit PROCESSORS ${one_core})
  add_dependencies(unit_tests ${program})
endfunction()

enable_testing()
add_custom_target(unit_tests)
