# The command-line tool's own formats.
include(${PROJECT_SOURCE_DIR}/cmake/tool_libraries.cmake)
foreach(subject model_text tool_inputs tool_samples)
  perdure_test(${subject}.cpp PARTS availability LINK ${perdure_text_libraries} LABELS core format)
endforeach()
