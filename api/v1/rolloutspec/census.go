package rolloutspec

// Cohort counts devices of one kind.
type Cohort struct {
	Devices   int `json:"devices"`
	Anomalous int `json:"anomalous" doc:"devices with an anomaly during this stage and since their update"`
	Silent    int `json:"silent"`
	Blind     int `json:"blind" doc:"devices on which anomalies cannot be detected: they have no sensors, or their detectors are still warming up"`
}

// Plus returns the sum of two cohorts.
func (c Cohort) Plus(d Cohort) Cohort {
	return Cohort{c.Devices + d.Devices, c.Anomalous + d.Anomalous, c.Silent + d.Silent, c.Blind + d.Blind}
}

// Census counts the devices of a rollout at one moment.
type Census struct {
	Fresh   Cohort `json:"fresh" doc:"devices updated in this stage, or reporting that they were"`
	Earlier Cohort `json:"earlier" doc:"devices updated in earlier stages"`
	Control Cohort `json:"control" doc:"control group: devices waiting for the update that were not silent when the stage began"`

	// Every device that has been told is one of these, or silent.
	Proven  int `json:"proven" doc:"devices that report the version and were still reporting at the end of their observation period"`
	Pending int `json:"pending" doc:"devices that are about to install, installing or under observation"`
	Absent  int `json:"absent" doc:"devices the rollout does not wait for: not started and silent or overdue, or silent since an earlier stage"`
	Failed  int `json:"failed" doc:"devices that failed, timed out or rolled back on their own"`
	Told    int `json:"told"`
}

// Add takes in the census of other devices.
func (c *Census) Add(d *Census) {
	c.Fresh = c.Fresh.Plus(d.Fresh)
	c.Earlier = c.Earlier.Plus(d.Earlier)
	c.Control = c.Control.Plus(d.Control)
	c.Proven += d.Proven
	c.Pending += d.Pending
	c.Absent += d.Absent
	c.Failed += d.Failed
	c.Told += d.Told
}

// Suspect is a device that speaks against the firmware.
type Suspect struct {
	Device string `json:"device"`
	Why    string `json:"why"`
}
