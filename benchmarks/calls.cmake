perdure_benchmark(calls PARTS detector durable ring availability_open_psa
  LINK perdure::compiled_detector perdure::compiled_snapshot perdure::compiled_wal)
target_sources(benchmark_calls PRIVATE calls/availability.cpp calls/detector.cpp calls/ring.cpp calls/snapshot.cpp calls/wal.cpp)
