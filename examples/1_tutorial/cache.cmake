# examples/run.sh runs this program too. Its exit status says whether an answer contradicted an acknowledged write.
perdure_example(cache.cpp PARTS detector durable ring availability)
set_tests_properties(example/1_tutorial/cache PROPERTIES TIMEOUT 300)
add_test(NAME example/1_tutorial/cache_saves
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/cache_saves.sh $<TARGET_FILE:example_1_tutorial_cache>)
set_tests_properties(example/1_tutorial/cache_saves PROPERTIES LABELS "example" TIMEOUT 120 RESOURCE_LOCK cache_saves)
