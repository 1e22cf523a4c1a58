module streamkeeper

go 1.18
