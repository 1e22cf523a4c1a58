// Command kfake serves franz-go's test broker on a loopback port, for the benchmark beside_kafka.
package main

import (
	"flag"
	"log"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
)

func main() {
	port := flag.Int("port", 9092, "the port to listen on")
	flag.Parse()
	if _, err := kfake.NewCluster(kfake.Ports(*port)); err != nil {
		log.Fatal(err)
	}
	// The benchmark ends the process long before.
	time.Sleep(3 * time.Hour)
}
