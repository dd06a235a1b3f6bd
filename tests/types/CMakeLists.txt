# Types that perdure gets from other libraries.
perdure_test(own_bytes.cpp PARTS snapshot LABELS core extended format)
perdure_test(standard_types.cpp PARTS snapshot LABELS core extended format)
perdure_test(own_functions.cpp PARTS snapshot LABELS core extended format ALONE) # Its functions would replace the archive's in other files.
perdure_test(expected_results.cpp PARTS workflow LABELS asio extended)

add_library(test_types_model SHARED model.cpp)
perdure_link(test_types_model PARTS snapshot HEADER_ONLY)
set_target_properties(test_types_model PROPERTIES CXX_VISIBILITY_PRESET hidden VISIBILITY_INLINES_HIDDEN ON)
perdure_test(hidden_library.cpp PARTS snapshot LINK test_types_model LABELS core extended)

find_package(nlohmann_json CONFIG QUIET)
if(PERDURE_HAS_PROTOBUF AND nlohmann_json_FOUND)
  perdure_messages(test_types_messages shop)
  perdure_test(protobuf.cpp PARTS workflow simulation snapshot_protobuf LINK test_types_messages nlohmann_json::nlohmann_json LABELS sim long)
endif()
