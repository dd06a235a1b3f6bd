# Static libraries with perdure's engines, so that a program's own files compile quickly. A library is built only where it is linked.
# perdure::compiled_<part> has the engines that one part needs, and perdure::compiled has all. Our own build, add_subdirectory, the package
# and Conan's package include this file.

# perdure_engine_library(<name> <engines...>): each engine is a PERDURE_COMPILE_PART_ macro of src.hpp, and gets its own source file.
function(perdure_engine_library name)
  set(sources "")
  foreach(engine IN LISTS ARGN)
    string(TOUPPER ${engine} macro)
    set(file ${CMAKE_CURRENT_BINARY_DIR}/perdure_${name}_sources/${engine}.cpp)
    file(GENERATE OUTPUT ${file} CONTENT "#define PERDURE_DETAIL_ONE_ENGINE\n#define PERDURE_COMPILE_PART_${macro}\n#include <perdure/src.hpp>\n")
    list(APPEND sources ${file})
  endforeach()
  add_library(perdure_${name} STATIC EXCLUDE_FROM_ALL ${sources})
  add_library(perdure::${name} ALIAS perdure_${name})
  if(NOT DEFINED CMAKE_POSITION_INDEPENDENT_CODE) # So that it links into shared libraries too, unless the project has decided.
    set_target_properties(perdure_${name} PROPERTIES POSITION_INDEPENDENT_CODE ON)
  endif()
  set_target_properties(perdure_${name} PROPERTIES OPTIMIZE_DEPENDENCIES ON) # Otherwise Make builds one library after the other.
  target_compile_features(perdure_${name} PUBLIC cxx_std_20) # Conan's targets do not ask for it.
  target_compile_definitions(perdure_${name} PUBLIC PERDURE_SEPARATE_COMPILATION)
endfunction()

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

# perdure_compiled_part(<engine> <its part> <the engines that it calls...>)
function(perdure_compiled_part engine part)
  perdure_can_compile(${part} possible)
  if(possible AND NOT TARGET perdure_compiled_${engine})
    perdure_engine_library(compiled_${engine} ${engine})
    list(TRANSFORM ARGN PREPEND perdure::compiled_ OUTPUT_VARIABLE below)
    target_link_libraries(perdure_compiled_${engine} PUBLIC ${below} perdure::${part})
  endif()
  set(perdure_engines ${perdure_engines} ${engine} PARENT_SCOPE)
endfunction()

# Ninja starts them in this order, so the slowest come first.
set(perdure_engines "")
perdure_compiled_part(replicated replicated durable link)
perdure_compiled_part(standby standby durable link backup)
perdure_compiled_part(workflow workflow replicated retry)
perdure_compiled_part(durable durable wal snapshot)
perdure_compiled_part(backup backup durable)
perdure_compiled_part(wal wal world)
perdure_compiled_part(snapshot snapshot world)
perdure_compiled_part(detector detector world)
perdure_compiled_part(link replicated world)
perdure_compiled_part(world world)
perdure_compiled_part(retry retry world)

# Transactions have no engine of their own.
if(TARGET perdure::transaction AND TARGET perdure_compiled_replicated AND NOT TARGET perdure_compiled_transaction)
  add_library(perdure_compiled_transaction INTERFACE)
  add_library(perdure::compiled_transaction ALIAS perdure_compiled_transaction)
  target_link_libraries(perdure_compiled_transaction INTERFACE perdure::compiled_replicated)
endif()

# This library has its own objects, because released projects set its flags. They may also find xxHash and threads after perdure.
get_property(perdure_languages GLOBAL PROPERTY ENABLED_LANGUAGES)
if("CXX" IN_LIST perdure_languages AND TARGET perdure::durable AND (TARGET Boost::serialization OR NOT TARGET perdure_durable)
    AND NOT TARGET perdure_compiled)
  perdure_engine_library(compiled ${perdure_engines})
  target_link_libraries(perdure_compiled PUBLIC perdure::durable)
endif()
