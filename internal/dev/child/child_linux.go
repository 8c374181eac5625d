package child

import "syscall"

// Attributes make the kernel kill a process when its parent dies.
func Attributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
