//go:build unix

package backlog

import "golang.org/x/sys/unix"

// Free is how many bytes the file system of a directory would still give; < 0
// when it does not say.
func Free(dir string) int64 {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil || st.Blocks == 0 { // a tmpfs without a bound, for example
		return -1
	}
	return int64(st.Bavail) * int64(st.Bsize) //nolint:unconvert // the types differ between systems
}

// Inodes is how many more files the file system of a directory takes; < 0 when it does not say.
func Inodes(dir string) int64 {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil || st.Files == 0 {
		return -1
	}
	return int64(st.Ffree)
}

// Size is how many bytes the file system of a directory has; < 0 when it does not
// say.
func Size(dir string) int64 {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return -1
	}
	return int64(st.Blocks) * int64(st.Bsize) //nolint:unconvert // the types differ between systems
}

// Capacity is Size without what is reserved for root, so that Free relates to it as in df; < 0 when it does not say.
func Capacity(dir string) int64 {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil || st.Blocks == 0 {
		return -1
	}
	return (int64(st.Blocks) - int64(st.Bfree) + int64(st.Bavail)) * int64(st.Bsize) //nolint:unconvert // the types differ between systems
}
