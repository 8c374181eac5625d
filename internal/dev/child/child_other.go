//go:build !linux

package child

import "syscall"

// Attributes are the defaults: only Linux can kill a process when its parent dies.
func Attributes() *syscall.SysProcAttr { return nil }
