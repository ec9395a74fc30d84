module lockstep/locksteptest

go 1.20
