perdure_benchmark(observers PARTS detector simulation)
