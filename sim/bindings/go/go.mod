module lockstep/locksteptest

go 1.27.0
