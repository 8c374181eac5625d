// Racy causes a data race and then kills itself with SIGKILL.
package main

import (
	"os"
	"syscall"
	"time"
)

var written bool

func main() {
	go func() {
		for {
			written = true
			time.Sleep(time.Millisecond)
		}
	}()
	// Repeated, because the detector can miss two accesses at the same instant.
	for range 10 {
		for written = false; !written; {
			time.Sleep(time.Millisecond)
		}
	}
	_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
	select {}
}
