perdure_benchmark(instructions PARTS standby workflow HEADER_ONLY)
