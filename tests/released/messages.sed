# Messages for people are not part of the API. This maps the texts that a release's tests expect to today's wording.
s|the broker's answer does not mention it|missing from the broker's response|
s|it gives task 0_0 to nobody|active task 0_0 was not assigned to any member|
s|the first assignment comes in|the first assignment is due in|
s|the time between two assignments, which is over in|the assignment interval, which ends in|
s|to send a heartbeat, which brings its new tasks|to send a heartbeat and receive its new tasks|
s|to give up task 0_1, which second is to have|to revoke task 0_1 for reassignment to second|
s|to give up task 0_1; it is fenced in 60 s otherwise|to revoke task 0_1 (or be fenced in 60 s)|
s|first to be heard again: it has been silent for 44 s and is fenced in|a heartbeat from first: the last one was 44 s ago, and its session times out in|
s|tasks were given out anew|tasks were assigned|
s|was fenced, since it was silent for too long|was fenced because its session timed out|
s|the wait for more members was over|the initial rebalance delay ended|
s|to be started anew: its topology has epoch 0, the group's has epoch 1|to be restarted: its topology epoch is 0, but the group's is 1|
s|was not let in|was rejected|
s|there is no group counting|group counting does not exist|
s|there is no group day and night; the nearest name is day & night|group day and night does not exist (did you mean day \& night?)|
s|"orders has 0 of 1 records|"topic orders has 0 of 1 records|
s|there are the page at /,|not found; the routes are / (web UI),|
