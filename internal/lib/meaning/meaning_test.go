package meaning

import "testing"

func TestInheritedNeverChangesForReleasedLevels(t *testing.T) {
	const before10 = `"ignore_null":true,"exact_sensor_names":true,"literal_references":true`
	const of10 = before10 + `,"act_on_every_alert":true,"evaluate_future_readings":true`
	const of11 = `"narrow_group_access":true,"exact_names_in_readings":true,"skip_missing_values":true,"adaptive_state_lookback":true,` +
		`"ignore_planned_values":true,"fewer_confirmations":true,"restore_without_hold":true`
	for levels, want := range map[[2]uint32]string{
		{14, 20}: "",
		{19, 20}: "",
		{14, 21}: "{" + before10 + "}",
		{19, 21}: "{" + of10 + "}",
		{20, 21}: "",
		{19, 22}: "{" + of10 + "," + of11 + "}",
		{20, 22}: "{" + of11 + "}",
		{21, 22}: "",
		{22, 23}: "",
	} {
		if got := Inherited(levels[0], levels[1]).Text(); got != want {
			t.Errorf("from level %d to %d: got %s, want %s", levels[0], levels[1], got, want)
		}
	}
}
