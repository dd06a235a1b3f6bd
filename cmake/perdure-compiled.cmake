# Static libraries with perdure's engines, so that a program's own files compile quickly. A library is built only where it is linked.
# perdure::compiled_<part> has the engines that one part needs, and perdure::compiled has all. Our own build, add_subdirectory, the package
# and Conan's package include this file.

# A package has a part's target only if its dependencies were found. A checkout always has it, as an alias of perdure_<part>.
function(perdure_can_compile part result)
  get_property(languages GLOBAL PROPERTY ENABLED_LANGUAGES)
  set(${result} FALSE PARENT_SCOPE)
  if(NOT "CXX" IN_LIST languages OR NOT TARGET perdure::${part})
    return()
  endif()
  set(parts ${part})
  while(parts AND TARGET perdure_${part})
    list(POP_FRONT parts next)
    get_property(below GLOBAL PROPERTY PERDURE_PART_${next}_PARTS)
    list(APPEND parts ${below})
    get_property(externals GLOBAL PROPERTY PERDURE_PART_${next}_EXTERNAL)
    foreach(external IN LISTS externals)
      if(NOT TARGET ${external})
        return()
      endif()
    endforeach()
  endwhile()
  set(${result} TRUE PARENT_SCOPE)
endfunction()

# perdure_compiled_part(<engine> <its part> <the engines that it calls...>): each engine is a PERDURE_COMPILE_PART_ macro of src.hpp.
function(perdure_compiled_part engine part)
  perdure_can_compile(${part} possible)
  if(possible AND NOT TARGET perdure_compiled_${engine})
    string(TOUPPER ${engine} macro)
    set(name perdure_compiled_${engine})
    set(file ${CMAKE_CURRENT_BINARY_DIR}/${name}_sources/${engine}.cpp)
    file(GENERATE OUTPUT ${file} CONTENT "#define PERDURE_COMPILE_PART_${macro}\n#include <perdure/src.hpp>\n")
    add_library(${name} STATIC EXCLUDE_FROM_ALL ${file})
    add_library(perdure::compiled_${engine} ALIAS ${name})
    if(NOT DEFINED CMAKE_POSITION_INDEPENDENT_CODE) # So that it links into shared libraries too, unless the project has decided.
      set_target_properties(${name} PROPERTIES POSITION_INDEPENDENT_CODE ON)
    endif()
    set_target_properties(${name} PROPERTIES OPTIMIZE_DEPENDENCIES ON) # Otherwise Make builds one library after the other.
    set_target_properties(${name} PROPERTIES CXX_SCAN_FOR_MODULES OFF) # They import none, and ccache cannot cache a scanned file.
    target_compile_features(${name} PUBLIC cxx_std_23) # Conan's targets do not ask for it.
    target_compile_definitions(${name} PUBLIC PERDURE_SEPARATE_COMPILATION $<$<STREQUAL:${engine},secret>:PERDURE_COMPILED_SECRET>)
    list(TRANSFORM ARGN PREPEND perdure::compiled_ OUTPUT_VARIABLE below)
    target_link_libraries(${name} PUBLIC ${below} perdure::${part})
  endif()
  set(perdure_engines ${perdure_engines} ${engine} PARENT_SCOPE)
endfunction()

# Ninja starts them in this order, so the slowest come first.
set(perdure_engines "")
perdure_compiled_part(replicated replicated durable link)
perdure_compiled_part(standby standby durable link)
perdure_compiled_part(workflow workflow replicated retry)
perdure_compiled_part(sharded sharded replicated backup)
perdure_compiled_part(durable durable wal snapshot)
perdure_compiled_part(backup backup durable)
perdure_compiled_part(wal wal world)
perdure_compiled_part(snapshot snapshot world)
perdure_compiled_part(detector detector world)
perdure_compiled_part(link replicated world)
perdure_compiled_part(world world)
perdure_compiled_part(retry retry world)
perdure_compiled_part(secret secret world)

# Transactions have no engine of their own.
if(TARGET perdure::transaction AND TARGET perdure_compiled_replicated AND NOT TARGET perdure_compiled_transaction)
  add_library(perdure_compiled_transaction INTERFACE)
  add_library(perdure::compiled_transaction ALIAS perdure_compiled_transaction)
  target_link_libraries(perdure_compiled_transaction INTERFACE perdure::compiled_replicated)
endif()

if(TARGET perdure_compiled_durable AND NOT TARGET perdure_compiled)
  add_library(perdure_compiled INTERFACE)
  add_library(perdure::compiled ALIAS perdure_compiled)
  foreach(perdure_engine IN LISTS perdure_engines)
    if(NOT perdure_engine STREQUAL "secret") # Only a program that asks for OpenSSL links it.
      target_link_libraries(perdure_compiled INTERFACE $<TARGET_NAME_IF_EXISTS:perdure_compiled_${perdure_engine}>)
    endif()
  endforeach()
endif()
