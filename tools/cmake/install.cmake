# Where files are installed. Use: cmake --install build/release --prefix /usr
include(GNUInstallDirs)
set(CMAKE_SKIP_INSTALL_ALL_DEPENDENCY ON) # Installs what is built, without building all tests first.
foreach(program starlingd starling)
  if(TARGET ${program})
    install(TARGETS ${program} RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
  endif()
endforeach()
install(CODE "
  execute_process(COMMAND python3 ${CMAKE_SOURCE_DIR}/tools/cmake/manual.py ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}
    \"\$ENV{DESTDIR}\${CMAKE_INSTALL_PREFIX}/share\" ${PROJECT_VERSION} COMMAND_ERROR_IS_FATAL ANY)")

# tools/release/pack.py takes these. There is no configuration among them: "starling init" creates one.
set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME files)
install(FILES deploy/systemd/starlingd.service deploy/systemd/starling-ready.service DESTINATION lib/systemd/system)
install(FILES deploy/systemd/starling.sysusers DESTINATION lib/sysusers.d RENAME starling.conf)
install(FILES deploy/systemd/starling.tmpfiles DESTINATION lib/tmpfiles.d RENAME starling.conf)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS SECURITY.md)
file(READ SECURITY.md security)
string(REPLACE "](deploy/" "](" security "${security}") # The manual is installed beside it.
file(WRITE ${CMAKE_BINARY_DIR}/SECURITY.md "${security}")
install(FILES LICENSE CHANGELOG.md ${CMAKE_BINARY_DIR}/SECURITY.md DESTINATION ${CMAKE_INSTALL_DOCDIR})
# The manual and the files to which it links, laid out as in deploy/, so that its links work.
install(DIRECTORY deploy/manual deploy/ansible deploy/compose deploy/helm deploy/kubernetes deploy/monitoring deploy/specs
  DESTINATION ${CMAKE_INSTALL_DOCDIR})
install(FILES deploy/starling.toml deploy/cloud-init.yaml DESTINATION ${CMAKE_INSTALL_DOCDIR})
install(FILES deploy/systemd/apply-settings.service DESTINATION ${CMAKE_INSTALL_DOCDIR}/systemd)
