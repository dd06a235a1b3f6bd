perdure_benchmark(growing_state PARTS sharded simulation)
