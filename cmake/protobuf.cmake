# Protocol Buffers in our own build. Only a few tests and one example need it, so a build without it leaves these out. So does a
# build with its own libraries, such as those of conda-forge, because the system's protobuf does not fit them.
perdure_find_dependency(perdure::protobuf_library)
find_program(PERDURE_PROTOC protoc)
if(TARGET perdure::protobuf_library AND PERDURE_PROTOC AND NOT CMAKE_PREFIX_PATH AND NOT CMAKE_CROSSCOMPILING)
  set(PERDURE_HAS_PROTOBUF ON)
else()
  list(REMOVE_ITEM PERDURE_OPTIONAL_PARTS snapshot_protobuf) # install.cmake has had the whole list.
endif()

# perdure_messages(<library> <name of a .proto without suffix>...): the generated code, without our warnings.
function(perdure_messages library)
  add_library(${library} STATIC)
  foreach(name IN LISTS ARGN)
    set(made ${name}.pb.cc ${name}.pb.h)
    add_custom_command(OUTPUT ${made} DEPENDS ${name}.proto VERBATIM
      COMMAND ${PERDURE_PROTOC} -I${CMAKE_CURRENT_SOURCE_DIR} --cpp_out=. ${name}.proto)
    target_sources(${library} PRIVATE ${made})
  endforeach()
  target_include_directories(${library} SYSTEM PUBLIC ${CMAKE_CURRENT_BINARY_DIR})
  target_link_libraries(${library} PUBLIC perdure::protobuf_library)
endfunction()
