if(CMAKE_SYSTEM_NAME STREQUAL "Linux")
  perdure_benchmark(keys PARTS durable LINK perdure::compiled_durable)
endif()
