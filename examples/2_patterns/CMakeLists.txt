file(GLOB fragments CONFIGURE_DEPENDS *.cmake)
foreach(fragment IN LISTS fragments)
  include(${fragment})
endforeach()

set(with_servers coordination_etcd snapshot_s3)
list(TRANSFORM with_servers PREPEND example/2_patterns/)
set_property(TEST ${with_servers} APPEND PROPERTY LABELS services)
