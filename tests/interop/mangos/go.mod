module troupe/interop/mangos

go 1.27

require go.nanomsg.org/mangos/v3 v3.4.2
