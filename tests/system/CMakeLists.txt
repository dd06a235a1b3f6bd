# Whole programs that are killed, frozen or measured. They need no Catch2, and are built with the examples, because some of them run one.
if(NOT PERDURE_BUILD_EXAMPLES)
  return()
endif()

add_subdirectory(failover)
