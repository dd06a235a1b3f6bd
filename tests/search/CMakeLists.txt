# README.md describes the search. Each run forks, so it needs POSIX.
if(WIN32)
  return()
endif()
set(packing simulation wal_lz4 wal_aes_gcm snapshot_lz4 snapshot_zstd)
perdure_test(log.cpp PARTS wal ${packing} LABELS sim)
perdure_test(durable.cpp PARTS durable ${packing} LABELS sim)
