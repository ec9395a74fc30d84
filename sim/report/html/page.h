// The story of a run as one HTML page that needs nothing else: no network, no server, no build
// step. docs/simulator/reports.md tells how to read it.

#ifndef LOCKSTEP_SIM_REPORT_HTML_PAGE_H_
#define LOCKSTEP_SIM_REPORT_HTML_PAGE_H_

#include <cstdio>
#include <string>
#include <vector>

#include "sim/plan/plan.h"
#include "sim/trace/event.h"
#include "sim/trace/trace.h"

namespace lockstep::sim::story {

// Writes the page of a run of `plan` that went as `events` tell. What cannot be written is for the
// caller to find out (std::ferror, std::fclose). To get a page of any plan:
//   RunPlan(plan, {.page = file});
void WritePage(const Plan& plan, const std::vector<Event>& events, const Provenance& provenance,
               std::FILE* out);

// The data inside the page: one JSON object, in which no "<" occurs, so that no text of a plan can
// end the element that holds it. page.cc lists its fields, and page_data.js reads them.
std::string PageData(const Plan& plan, const std::vector<Event>& events,
                     const Provenance& provenance);

}  // namespace lockstep::sim::story

#endif  // LOCKSTEP_SIM_REPORT_HTML_PAGE_H_
