package client_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/sluice-iot/sluice/api/client"
)

func Example() {
	c, err := client.New(client.Config{URL: "http://127.0.0.1:8080", Token: os.Getenv("SLUICE_TOKEN")})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	ctx := context.Background()
	if err := publishAndQuery(ctx, c); err != nil {
		log.Print(err)
		return
	}
	log.Print(followAnomalies(ctx, c))
}

func publishAndQuery(ctx context.Context, c *client.Client) error {
	message := `{"device_id":"pump-7","sensors":{"temperature":21.5}}`
	counts, err := c.Publish(ctx, []byte(message), "")
	if err != nil {
		return err
	}
	fmt.Println(counts.Applied, "applied,", counts.Quarantined, "quarantined")

	for reading, err := range c.Readings(ctx, client.ReadingsQuery{Device: "pump-7"}) {
		if err != nil {
			return err
		}
		fmt.Println(reading.Sensor, reading.Value)
	}
	return nil
}

func followAnomalies(ctx context.Context, c *client.Client) error {
	for event, err := range c.Events(ctx, client.EventsQuery{}) {
		if err != nil {
			return err
		}
		fmt.Println(event.Kind, event.Anomaly.DeviceID, event.Anomaly.Cause)
	}
	return ctx.Err()
}
