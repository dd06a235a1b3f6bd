# The command-line tools. tests/tools has their tests.
if(PROJECT_IS_TOP_LEVEL AND NOT CMAKE_BUILD_TYPE AND NOT CMAKE_CONFIGURATION_TYPES)
  set(CMAKE_BUILD_TYPE Release CACHE STRING "" FORCE)
endif()
if(NOT CMAKE_INSTALL_BINDIR)
  set(CMAKE_INSTALL_BINDIR bin)
endif()
set(CMAKE_CXX_SCAN_FOR_MODULES OFF) # There are none, and Clang would need another program for the scan.
set(CMAKE_FIND_PACKAGE_TARGETS_GLOBAL ON) # The parts' targets are in the directory above, and must see these dependencies.

# scripts/boost.sh may have unpacked a Boost. The tools link that one statically, because they must also run once they are installed.
if(NOT TARGET Boost::headers AND NOT DEFINED Boost_ROOT AND EXISTS ${PROJECT_SOURCE_DIR}/build/boost/include
    AND "$ENV{Boost_ROOT}" MATCHES "^$|/build/boost$")
  set(Boost_ROOT ${PROJECT_SOURCE_DIR}/build/boost)
  set(Boost_USE_STATIC_LIBS ON)
endif()

# perdure_tool(<target> SOURCES <files> PARTS <parts>)
function(perdure_tool name)
  cmake_parse_arguments(arg "" "" "SOURCES;PARTS" ${ARGN})
  set(perdure_missing "")
  set(parts ${arg_PARTS})
  while(parts)
    list(POP_FRONT parts part)
    get_property(needed GLOBAL PROPERTY PERDURE_PART_${part}_PARTS)
    list(APPEND parts ${needed})
    get_property(externals GLOBAL PROPERTY PERDURE_PART_${part}_EXTERNAL)
    foreach(external IN LISTS externals)
      if(NOT external IN_LIST perdure_missing)
        perdure_find_dependency(${external})
      endif()
    endforeach()
  endwhile()
  if(perdure_missing)
    list(JOIN perdure_missing ", " perdure_missing)
    message(SEND_ERROR "${name} needs ${perdure_missing}, not found on this system. Boost must be 1.81 or newer; see docs/packages.md#boost.")
    return()
  endif()

  if(TARGET perdure_develop) # perdure's own build adds warnings, and shares the compiled engines.
    perdure_program(${name} ${ARGN})
  else()
    add_executable(${name} ${arg_SOURCES})
    list(TRANSFORM arg_PARTS PREPEND perdure::)
    target_link_libraries(${name} PRIVATE ${arg_PARTS})
  endif()
  target_link_libraries(${name} PRIVATE Boost::json Boost::program_options)
  if(PERDURE_INSTALL)
    install(TARGETS ${name} DESTINATION ${CMAKE_INSTALL_BINDIR})
  endif()
endfunction()

perdure_tool(perdure-inspect SOURCES inspect/main.cpp inspect/from_s3.cpp
  PARTS wal wal_aes_gcm wal_lz4 snapshot snapshot_lz4 snapshot_zstd snapshot_s3 backup standby)
perdure_tool(perdure-ctl SOURCES ctl/main.cpp ctl/backups.cpp PARTS replicated_tls backup sharded standby snapshot_s3 wal_aes_gcm)
perdure_tool(perdure-watch SOURCES watch/main.cpp PARTS detector)
perdure_tool(perdure-availability SOURCES availability/main.cpp PARTS availability_open_psa)

# After the parts, which find their own Boost first.
include(${PROJECT_SOURCE_DIR}/cmake/tool_libraries.cmake)
target_link_libraries(perdure-availability PRIVATE ${perdure_text_libraries})
