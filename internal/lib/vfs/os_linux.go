package vfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// fdatasync also writes the size when it changed, which is all that reading the
// bytes back needs (fdatasync(2)).
func fdatasync(f *os.File) error {
	for {
		err := unix.Fdatasync(int(f.Fd()))
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}
