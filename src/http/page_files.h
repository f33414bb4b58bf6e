#pragma once
// The static files compiled into the daemon: the contents of page/ and the chart library. The build
// generates the implementation (see web_page in tools/cmake/programs.cmake).

#include <span>
#include <string_view>

namespace starling::http {

struct PageFile {
  std::string_view name;  // "monitor.js"
  std::string_view bytes;
};

std::span<const PageFile> page_files();

}
