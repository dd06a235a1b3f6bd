perdure_test(repair.cpp PARTS repair LABELS core)
