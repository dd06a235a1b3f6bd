if(CMAKE_SYSTEM_NAME STREQUAL "Linux" AND TARGET perdure::wal_lz4 AND TARGET perdure::wal_aes_gcm)
  perdure_benchmark(consumer PARTS wal_lz4 wal_aes_gcm LINK perdure::compiled_wal)
endif()
