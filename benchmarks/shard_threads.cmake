perdure_benchmark(shard_threads PARTS sharded LINK perdure::compiled_sharded)
