# The decisions of `lockstepctl import`. They are deterministic, and the simulator runs them too.
import_src = files('requests.cc', 'copier.cc', 'copy_mark.cc', 'copy_plan.cc', 'imported_leases.cc')
