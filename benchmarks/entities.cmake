perdure_benchmark(entities PARTS entities LINK perdure::compiled_sharded)
