# examples/run.sh runs this program too. Its exit status says whether an answer contradicted an acknowledged write.
perdure_example(cache.cpp PARTS detector durable ring availability)
set_tests_properties(example/1_tutorial/cache PROPERTIES TIMEOUT 300)
