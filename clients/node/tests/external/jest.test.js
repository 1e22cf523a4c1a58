require('./define').defineTests(require('@jest/globals'));
