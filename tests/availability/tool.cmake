# The command-line tool's own formats.
foreach(subject model_text tool_inputs)
  perdure_test(${subject}.cpp PARTS availability LABELS core format)
endforeach()
