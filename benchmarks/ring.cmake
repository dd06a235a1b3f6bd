perdure_benchmark(ring PARTS ring_ketama)
# It measures what including our headers costs.
target_compile_definitions(benchmark_ring PRIVATE
  PERDURE_BENCHMARK_COMPILER="${CMAKE_CXX_COMPILER}" PERDURE_BENCHMARK_INCLUDE="${PROJECT_SOURCE_DIR}/include")
