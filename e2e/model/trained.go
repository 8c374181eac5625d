package model

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/sluice-iot/sluice/anomaly/baseline"
	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// A trained detector scores one sensor of every device. Its outputs are not acknowledged, so they are compared with the stored
// inputs instead of the model. All three series begin with its name.
const (
	trainedKind  = "trained model"
	trainedName  = "trained"
	trainedInput = trainedName + "-input"
)

var trainedFile = sync.OnceValues(func() ([]byte, error) {
	rows := make([][]float64, 128)
	for i := range rows {
		rows[i] = []float64{math.Sin(float64(i))}
	}
	detector, err := baseline.Train([]string{trainedInput}, [][][]float64{rows})
	if err != nil {
		return nil, err
	}
	return detector.MarshalBinary()
})

// unmodelled reports whether the readings of a sensor are checked in a way of their own.
func unmodelled(sensor string) bool {
	others := []string{refusedSensor, latestSensor, agedSensor, sourceSensor, moveSensor, supersededSensor, bridgedSensor, departedSensor, boundarySensor}
	return slices.Contains(others, sensor) || strings.HasPrefix(sensor, trainedName) || strings.HasPrefix(sensor, tankPrefix)
}

func assignTrained(ctx context.Context, cl *client.Client) error {
	file, err := trainedFile()
	if err == nil {
		_, err = cl.AddModel(ctx, trainedName, file, v1.ModelSpec{}, "")
	}
	if err == nil {
		_, err = cl.AssignModel(ctx, trainedName, v1.ModelTargets{All: true})
	}
	return err
}

func (w *writer) writeTrainedInput(ctx context.Context) error {
	if !w.hasFeed() {
		return nil
	}
	return w.publish(ctx, w.publisher, []message{w.newMessage(trainedKind, w.device(), trainedInput)}, false)
}

// checkTrained requires the model's file, and one score for each input. After a permitted loss, either may be missing.
func (r *run) checkTrained(ctx context.Context, cl *client.Client) error {
	if !r.hasFeed() {
		return nil
	}
	want, _ := trainedFile() // assignTrained has reported the error
	if file, err := cl.ModelFile(ctx, trainedName, 1); err != nil {
		return err
	} else if !bytes.Equal(file, want) {
		return fmt.Errorf("the file of model %s has changed", trainedName)
	}
	lossy := r.follower.mayDrop || r.postgres && r.follower.incomplete
	for _, d := range devices {
		counts := map[string]map[v1.Time]int{trainedInput: {}, trainedName + ".score": {}}
		for sensor, times := range counts {
			if err := each(cl.Readings(ctx, client.ReadingsQuery{Device: d, Sensor: sensor}), func(x v1.Reading) { times[x.Time]++ }); err != nil {
				return err
			}
		}
		inputs, scores := counts[trainedInput], counts[trainedName+".score"]
		for at := range inputs {
			if scores[at] > 1 || scores[at] == 0 && !lossy {
				return fmt.Errorf("the input of %s at %v has %d scores", d, at, scores[at])
			}
		}
		if len(scores) > len(inputs) && !lossy {
			return fmt.Errorf("%s has %d scores for %d inputs", d, len(scores), len(inputs))
		}
	}
	return nil
}
