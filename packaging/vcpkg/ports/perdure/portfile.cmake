set(VCPKG_BUILD_TYPE release) # header-only

# clone: for a public registry, packaging/registries.py replaces this block with a download.
get_filename_component(port "${CMAKE_CURRENT_LIST_DIR}" REALPATH)
get_filename_component(SOURCE_PATH "${port}/../../../.." ABSOLUTE)
if(NOT EXISTS "${SOURCE_PATH}/include/perdure/config.hpp")
    message(FATAL_ERROR "This port builds the clone that it lies in. Pass --overlay-ports=CLONE/packaging/vcpkg/ports, not a copy.")
endif()
# end of clone

vcpkg_cmake_configure(
    SOURCE_PATH "${SOURCE_PATH}"
    OPTIONS
        -DPERDURE_BUILD_TESTS=OFF
        -DPERDURE_BUILD_TOOLS=OFF
        -DPERDURE_BUILD_EXAMPLES=OFF
        -DPERDURE_BUILD_BENCHMARKS=OFF
        -DPERDURE_BUILD_FUZZERS=OFF
)
vcpkg_cmake_install()
vcpkg_cmake_config_fixup(PACKAGE_NAME perdure CONFIG_PATH share/cmake/perdure)

# Some parts link other libraries, and vcpkg allows such files only in lib/pkgconfig.
file(MAKE_DIRECTORY "${CURRENT_PACKAGES_DIR}/lib")
file(RENAME "${CURRENT_PACKAGES_DIR}/share/pkgconfig" "${CURRENT_PACKAGES_DIR}/lib/pkgconfig")
vcpkg_fixup_pkgconfig()

file(REMOVE_RECURSE "${CURRENT_PACKAGES_DIR}/debug" "${CURRENT_PACKAGES_DIR}/share/cmake")
file(COPY "${CMAKE_CURRENT_LIST_DIR}/usage" DESTINATION "${CURRENT_PACKAGES_DIR}/share/${PORT}")
vcpkg_install_copyright(FILE_LIST "${SOURCE_PATH}/LICENSE")
