# The decisions of `lockstepctl doctor`. They are deterministic, and the simulator runs them too.
doctor_src = files('availability.cc', 'causes.cc', 'doctor.cc', 'finding.cc', 'member_checks.cc', 'space_checks.cc',
  'survey.cc')
