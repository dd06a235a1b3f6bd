foreach(source
    markov_passage.cpp
    markov_steady.cpp
    markov_transient.cpp)
  perdure_test(${source} PARTS availability LABELS core)
endforeach()
perdure_test(markov_dynamic.cpp PARTS availability LABELS core large)
