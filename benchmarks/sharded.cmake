perdure_benchmark(sharded PARTS sharded simulation)
