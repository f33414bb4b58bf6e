#include "http/admin_pages.h"

#include <memory>
#include <string_view>
#include <utility>

#include "http/page_files.h"
#include "reports/json.h"

namespace starling::http {
namespace {

HttpAnswer json_answer(std::string body) {
  return {.content_type = "application/json", .body = std::move(body) + "\n"};
}

std::string type_of(std::string_view name) {
  const auto* const kind = name.ends_with(".js")    ? "text/javascript"
                           : name.ends_with(".css") ? "text/css"
                                                    : "text/html";
  return std::string{kind} + "; charset=utf-8";
}

// A node without reachable peers is ready, too. So is one with a full disk: it still serves reads
// and deletes, and the disks of all members tend to fill at the same time.
HttpAnswer readiness(const AdminSources& sources) {
  if (sources.is_draining()) return {.status = 503, .body = "draining\n"};
  const auto status = sources.measure().node;
  // Such a node is no worse off than one in a partition, and a lead can last for hours.
  if (status.readiness == node::Readiness::clock_off)
    return {.body = "ready, but not in sync: " + status.why_not_ready() + "\n"};
  if (!status.is_ready()) return {.status = 503, .body = status.why_not_ready() + "\n"};
  return {.body = "ready\n"};
}

}

HttpPages admin_pages(AdminSources given) {
  // Shared by all pages, because each callback needs it.
  const auto sources = std::make_shared<const AdminSources>(std::move(given));
  HttpPages pages;
  pages["/livez"] = [sources] {
    return sources->is_alive() ? HttpAnswer{.body = "alive\n"}
                               : HttpAnswer{.status = 503, .body = "the store is not responding\n"};
  };
  pages["/readyz"] = [sources] { return readiness(*sources); };
  pages["/healthz"] = [sources] {
    return json_answer(
        reports::health_json(sources->measure().node, sources->is_alive(), sources->is_draining()));
  };
  pages["/metrics"] = [sources] {
    return HttpAnswer{.content_type = "text/plain; version=0.0.4; charset=utf-8",
                      .body = sources->metrics()};
  };
  pages["/api/v1/status"] = [sources] {
    return json_answer(reports::status_json(sources->measure(), /*is_public=*/true));
  };
  pages["/api/v1/members"] = [sources] {
    return json_answer(reports::members_json(sources->measure()));
  };
  pages["/api/v1/monitor"] = [sources] { return json_answer(sources->monitor()); };
  pages["/api/v1/history"] = [sources] { return json_answer(sources->history()); };
  for (const auto& file : page_files()) {
    const auto path = file.name == "index.html" ? "/" : "/" + std::string{file.name};
    pages[path] = [file] {
      return HttpAnswer{.content_type = type_of(file.name), .body = std::string{file.bytes}};
    };
  }
  return pages;
}

}
