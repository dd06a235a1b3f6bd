# The command-line tool's own formats.
foreach(subject model_text tool_inputs tool_samples)
  perdure_test(${subject}.cpp PARTS availability LABELS core format)
endforeach()
