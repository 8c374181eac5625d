// Package slowlink lets a write outlast its deadline while the peer keeps reading.
//
// A deadline per write does not measure progress: the kernel wakes a blocked writer only when a third of the socket's
// buffer is free, which takes minutes at 2 kB/s. But it accepts another write as soon as the peer has acknowledged
// anything. So a write that has timed out is tried again, and ends only if that attempt moves no byte.
//
// This must happen below TLS, which cannot continue after a timeout. The package owns no goroutine.
package slowlink
