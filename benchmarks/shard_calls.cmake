perdure_benchmark(shard_calls PARTS sharded LINK perdure::compiled_sharded)
