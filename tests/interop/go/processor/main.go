// At-least-once applications for the chaos tests: `processor franz-go|kafka-go|sarama BOOTSTRAP`.
//
// Each writes the records of "input" to "output" in upper case, and exits on any error that is not expected.
package main

import (
	"log"
	"os"
)

const (
	input  = "input"
	output = "output"
	group  = "processor"
)

func main() {
	clients := map[string]func(bootstrap string) error{"franz-go": runFranzGo, "kafka-go": runKafkaGo, "sarama": runSarama}
	if len(os.Args) != 3 || clients[os.Args[1]] == nil {
		log.Fatal("usage: processor franz-go|kafka-go|sarama BOOTSTRAP")
	}
	log.Fatal(clients[os.Args[1]](os.Args[2]))
}
