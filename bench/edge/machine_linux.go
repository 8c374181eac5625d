package main

import (
	"fmt"
	"strconv"
	"syscall"
	"time"
)

// recordMachine samples the kernel's counters for about two seconds.
func recordMachine() (*recording, error) {
	rows := make([]row, 1000)
	for i := range rows {
		time.Sleep(2 * time.Millisecond)
		var info syscall.Sysinfo_t
		if err := syscall.Sysinfo(&info); err != nil {
			return nil, fmt.Errorf("record this machine: %w", err)
		}
		rows[i] = row{micros: time.Now().UnixMicro(), values: map[string]float64{
			"free_bytes": float64(info.Freeram) * float64(info.Unit), "threads": float64(info.Procs), "load": float64(info.Loads[0]) / (1 << 16),
		}}
		for sensor, value := range rows[i].values {
			rows[i].json = fmt.Appendf(rows[i].json, ",%q:%s", sensor, strconv.FormatFloat(value, 'f', -1, 64))
		}
	}
	return newRecording(rows), nil
}
