package jobs

import (
	"testing"

	"github.com/sluice-iot/sluice/broker/awsiot"
)

func TestAMistypedTopicOfNoticesIsRefused(t *testing.T) {
	aws := awsiot.New()
	new(Service).Serve(aws)
	for level, want := range map[string]bool{
		"notify": true, "notify-next": true, "notify-namespace-gg": true, "notify-next-namespace-gg": true, "+": true, "#": true,
		"notify_next": false, "notify-nxt": false, "Notify": false,
	} {
		if known, _ := aws.Filter("$aws/things/lamp/jobs/" + level); known != want {
			t.Errorf("jobs/%s is granted: %v, want %v", level, known, want)
		}
	}
}
