package backlog

import "fmt"

const (
	// usedPercentAlarm is the threshold of the Prometheus alert SluiceDiskFilling.
	usedPercentAlarm = 85

	// SharedDiskEnv names the variable with which a development cluster turns off the alarm about its machine's disk.
	SharedDiskEnv = "DEVCLUSTER_SHARED_DISK"
)

// UsageAlarm describes a disk that is filling up, and is "" otherwise. Its arguments are the results of Free and Capacity.
// The percentage is rounded up, as in df.
func UsageAlarm(free, capacity int64) string {
	if free < 0 || capacity <= 0 {
		return ""
	}
	percent := 100 - free*100/capacity
	if percent < usedPercentAlarm {
		return ""
	}
	return fmt.Sprintf("its disk is %d%% full, with %d MiB left: free some space or enlarge the disk", percent, free>>20)
}
