package datacmd

// AnomaliesCmd is the command "sluice anomalies".
type AnomaliesCmd struct {
	Maintenance maintenanceCmd `cmd:"" role:"operator" help:"Start or end a maintenance window, which suppresses a device's anomalies."`
	Target      targetCmd      `cmd:"" role:"operator" help:"Show or set the target number of false alarms per device per 30 days."`
	EndAfter    endAfterCmd    `cmd:"" role:"operator" help:"Show or set the time after which a steady critical anomaly ends as not recovered."`
	Range       rangeCmd       `cmd:"" role:"operator" help:"Show or set the physical ranges of sensors; values outside them are anomalies."`
	MinChange   minChangeCmd   `cmd:"" role:"operator" help:"Show or set the smallest change of a sensor that may raise an anomaly."`
}
